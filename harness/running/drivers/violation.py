"""The exception by which a user's function says that its failure is final."""


class Violation(AssertionError):  # noqa: N818 (the field's term)
    """A failure that no delay can cause or repair, such as an order that was charged twice.

    Raise it from a driver or a check. The run is invalid at once: the check is not repeated, and a lack of CPU time
    does not excuse it.
    """
