"""`world.mount`: fakes on a respx router of the test. Importing `registry` does not import respx."""
