"""The works. Each prepares its input, measures one block, and checks that the work was done."""

from ..trial import WORKS
from . import admin, commands, groups, log, security, services

__all__ = ["WORKS", "admin", "commands", "groups", "log", "security", "services"]
