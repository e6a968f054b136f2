"""memberd-chaos names a lease's new holders, in whichever order the members' announcements arrive."""

import unittest

from chaos.memberd_chaos.leases import Holders


def follow(first, *announcements):
    """Each letter is a member, and v is the victim. Returns the new holders in their order, and the final ones."""
    holders = Holders({"web": list(first)}, ["v"])
    new = [name for names in announcements for name in holders.update("web", holders.without_replaced("web", names))]
    return "".join(new), "".join(sorted(holders.latest["web"]))


class Announcements(unittest.TestCase):
    def test_a_victim_that_returns_with_its_old_tags_is_no_holder(self):
        self.assertEqual(follow("v", "", "s", "sv"), ("s", "s"))
        self.assertEqual(follow("av", "a", "as", "asv"), ("s", "as"))

    def test_a_holder_that_a_real_fault_has_cut_off_is_replaced_too(self):
        self.assertEqual(follow("a", "as"), ("s", "s"))

    def test_a_takeover_may_precede_the_death(self):
        self.assertEqual(follow("v", "sv"), ("s", "s"))

    def test_a_victim_that_was_not_replaced_has_never_lost_its_lease(self):
        self.assertEqual(follow("v", "", "v"), ("", "v"))
        self.assertEqual(follow("av", "a", "av"), ("", "av"))

    def test_a_failback_is_reported(self):
        self.assertEqual(follow("v", "s", "sv", "s", "", "v"), ("sv", "v"))


unittest.main()
