"""The rules of the handoff, as in membership/client/handoff. They have no thread, clock or connection."""
