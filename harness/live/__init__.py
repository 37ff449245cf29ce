"""Real environments: nodes run as processes, in containers or on hosts, and the harness controls the network between
them.
"""

from harness import old_imports

__getattr__ = old_imports.attributes_of(__name__)
