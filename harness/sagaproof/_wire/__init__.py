"""HTTP without a client library: messages, dialects, and the declarations of observed services."""
