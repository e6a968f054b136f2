"""The tests, by subject: README.md is the map."""
