"""Make a fake speak a vendor's API: subclass `Dialect`, and pass it to `@explore(dialects=...)`."""

from sagaproof._wire.vendor import VendorDialect as Dialect
from sagaproof._wire.vendor_operations import variant

__all__ = ["Dialect", "variant"]
