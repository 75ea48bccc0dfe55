"""One interceptor for each HTTP client library."""
