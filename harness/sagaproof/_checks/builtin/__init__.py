"""The built-in checks, one module for each. `catalogue.py` lists them."""
