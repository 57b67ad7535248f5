"""The benchmark of a production-size broker."""
