# shellcheck shell=bash
# This page has commands only in sentences and tables, whose flags are checked without running them.
