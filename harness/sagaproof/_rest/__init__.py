"""The stateful fake for any JSON REST service, which follows conventions or an OpenAPI document."""
