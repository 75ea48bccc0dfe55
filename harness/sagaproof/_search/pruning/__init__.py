"""Skip plans that are expected to behave like a plan that was run, and audit a sample of them."""
