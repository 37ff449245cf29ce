"""Loads models that users wrote in files of their own: ``path/to/mymodel.py:MODEL``."""

from __future__ import annotations

from checkers.models.model import Model, ModelError
from splitbrain_io import assertions
from splitbrain_loader import UserFileError, load, with_modules_beside


def is_in_file(name: str) -> bool:
    return name.partition(":")[0].endswith(".py")


def from_file(name: str) -> Model:
    """Run the file and return the model ``FILE.py:NAME``, or MODEL for ``FILE.py``. Raises ModelError."""
    path, _, attribute = name.partition(":")
    attribute = attribute or "MODEL"
    try:
        held = vars(load(path).module)
    except UserFileError as e:
        raise ModelError(str(e)) from e
    assertions.require_in(with_modules_beside(path))
    found = held.get(attribute)
    if not isinstance(found, Model):
        has = [key for key, value in held.items() if isinstance(value, Model)]
        what = f"the file defines only {', '.join(has)}" if has else "the file defines no models"
        raise ModelError(f"{path}: no model named {attribute}; {what}")
    return found
