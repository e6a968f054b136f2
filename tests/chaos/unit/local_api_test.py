"""memberd-chaos reads what MessagePack's own library writes, and joins the pages of a large cluster's replies."""

import io
import unittest

import msgpack

from chaos.memberd_chaos.local_api import read_reply


def reply(*pages):
    statuses = ["more"] * (len(pages) - 1) + ["ok"]
    frames = [msgpack.packb([1, 1, status, page]) for status, page in zip(statuses, pages)]
    return read_reply(io.BytesIO(b"".join(b"\2" + len(frame).to_bytes(8, "big") + frame for frame in frames)))


class Replies(unittest.TestCase):
    def test_each_type_is_read_in_each_size(self):
        values = [None, True, False, 0.25, "größe", *(sign << bits for sign in (1, -1) for bits in range(64))]
        for size in 0, 15, 16, 31, 32, 256, 65536:
            values += ["x" * size, [0] * size, dict.fromkeys(map(str, range(size)))]
        self.assertTrue(reply(values) == values)

    def test_pages_are_joined(self):
        self.assertEqual(reply([1], [2], [3]), [1, 2, 3])
        self.assertEqual(reply({"id": "a", "all": [1]}, {"id": "a", "all": [2]}), {"id": "a", "all": [1, 2]})

    def test_a_value_that_exceeds_a_page_replaces_its_shortened_form(self):
        first = {"status": {"absent": []}, "whole": [["status", '{"absent": ["e', False]]}
        self.assertEqual(reply(first, {"whole": [["status", 'lm"]}', True]]}), {"status": {"absent": ["elm"]}})


unittest.main()
