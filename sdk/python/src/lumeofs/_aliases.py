"""Makes `lumeofs.X` the same module as `cairn.X`, so that imports and pickles find the same classes."""

import sys


def alias_modules() -> None:
    """Covers the modules that are loaded."""
    for name, module in list(sys.modules.items()):
        package, _, inner = name.partition(".")
        if package == "cairn" and inner:
            sys.modules[f"lumeofs.{inner}"] = module
            if "." not in inner:
                setattr(sys.modules["lumeofs"], inner, module)
