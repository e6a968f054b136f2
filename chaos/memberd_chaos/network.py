"""Asks the kernel about the links, routes and containers of this process's network namespace; see rtnetlink(7).

The victim needn't have ip(8), which also can't list the addresses of a namespace without a name.
"""

from __future__ import annotations

import contextlib
import ipaddress
import os
import socket
import struct
from collections.abc import Iterable, Iterator
from typing import NamedTuple, Union

Address = Union[ipaddress.IPv4Address, ipaddress.IPv6Address]

SOL_NETLINK, NETLINK_GET_STRICT_CHK = 270, 12
NLMSG_ERROR, NLMSG_DONE, RTM_GETLINK, RTM_GETADDR, RTM_GETROUTE = 2, 3, 18, 22, 26
NLM_F_REQUEST, NLM_F_ACK, NLM_F_DUMP = 1, 4, 0x300
NLA_TYPE_MASK = 0x3FFF
IFLA_IFNAME, IFLA_LINKINFO, IFLA_LINK_NETNSID, IFLA_INFO_KIND = 3, 18, 37, 1
IFA_ADDRESS, IFA_LOCAL, IFA_TARGET_NETNSID = 1, 2, 10
RTA_DST, RTA_OIF = 1, 4
NLMSGHDR, IFINFOMSG, IFADDRMSG, RTMSG = map(struct.Struct, ("IHH8x", "4xi8x", "4xi", "BB10x"))
REPLY_BYTES_MAX = 1 << 16

TUNNEL_KINDS = "tun", "wireguard", "ovpn", "ovpn-dco"  # The last two replace OpenVPN's tun.
FAR_HOSTS = "203.0.113.1", "2001:db8::1"  # reserved for documentation, so only a default route leads there


class Link(NamedTuple):
    name: str
    kind: str
    peer_namespace: bytes  # the id of the namespace that has its other end; empty if that is this one


def attribute(kind: int, value: bytes) -> bytes:
    return struct.pack("HH", 4 + len(value), kind) + value


def attributes_in(data: bytes) -> dict[int, bytes]:
    found = {}
    while data:
        length, kind = struct.unpack_from("HH", data)
        found[kind & NLA_TYPE_MASK], data = data[4:length], data[length + -length % 4 :]
    return found


def ask_kernel(operation: int, flags: int, request: bytes) -> Iterator[bytes]:
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, socket.NETLINK_ROUTE) as kernel:
        kernel.setsockopt(SOL_NETLINK, NETLINK_GET_STRICT_CHK, 1)  # Otherwise a dump ignores its attributes.
        kernel.send(NLMSGHDR.pack(NLMSGHDR.size + len(request), operation, NLM_F_REQUEST | flags) + request)
        data = b""
        while data := data or kernel.recv(REPLY_BYTES_MAX):
            length, kind, _ = NLMSGHDR.unpack_from(data)
            body, data = data[NLMSGHDR.size : length], data[length + -length % 4 :]
            if kind not in (NLMSG_ERROR, NLMSG_DONE):
                yield body
            elif error := -struct.unpack_from("i", body)[0]:
                raise OSError(error, os.strerror(error))
            else:
                return


def links() -> dict[int, Link]:
    """By index."""
    found = {}
    for body in ask_kernel(RTM_GETLINK, NLM_F_DUMP, IFINFOMSG.pack(0)):
        values = attributes_in(body[IFINFOMSG.size :])
        texts = values[IFLA_IFNAME], attributes_in(values.get(IFLA_LINKINFO, b"")).get(IFLA_INFO_KIND, b"")
        name, kind = (text.rstrip(b"\0").decode(errors="replace") for text in texts)
        found[IFINFOMSG.unpack_from(body)[0]] = Link(name, kind, values.get(IFLA_LINK_NETNSID, b""))
    return found


def assigned_addresses(namespace: bytes = b"") -> dict[Address, int]:
    """The index of each address's link, in this namespace or in a link's `peer_namespace`."""
    found = {}
    target = attribute(IFA_TARGET_NETNSID, namespace) if namespace else b""
    for body in ask_kernel(RTM_GETADDR, NLM_F_DUMP, IFADDRMSG.pack(0) + target):
        if body[0] in (socket.AF_INET, socket.AF_INET6):
            values = attributes_in(body[IFADDRMSG.size :])
            found[ipaddress.ip_address(values.get(IFA_LOCAL) or values[IFA_ADDRESS])] = IFADDRMSG.unpack_from(body)[0]
    return found


def addresses_of(hosts: Iterable[str]) -> set[Address]:
    """Leaves out a host whose name doesn't resolve."""
    found = set()
    for host in hosts:
        with contextlib.suppress(OSError, ValueError):
            found |= {ipaddress.ip_address(one[4][0]) for one in socket.getaddrinfo(host.partition("%")[0], None)}
    return found


def links_to(hosts: Iterable[str]) -> set[int]:
    """The indexes of the links that the routes to these hosts use. This sends no packet."""
    found = set()
    for address in addresses_of(hosts):
        header = RTMSG.pack(socket.AF_INET if address.version == 4 else socket.AF_INET6, address.max_prefixlen)
        with contextlib.suppress(OSError, KeyError):  # There is no route.
            for body in ask_kernel(RTM_GETROUTE, NLM_F_ACK, header + attribute(RTA_DST, address.packed)):
                found.add(struct.unpack("i", attributes_in(body[RTMSG.size :])[RTA_OIF])[0])
    return found


def tunnel_to(hosts: Iterable[str]) -> str:
    """The name of a VPN's device that leads to one of the hosts, or nothing."""
    used = links_to(hosts)
    return next((link.name for index, link in links().items() if index in used and link.kind in TUNNEL_KINDS), "")


def container_addresses(own_host: str) -> set[Address]:
    """The addresses of the namespaces behind this one's veth links. This namespace may itself be a container: a link
    with the address `own_host` or with the default route leads to its host, which doesn't depend on it."""
    own, veths = assigned_addresses(), {index: link for index, link in links().items() if link.kind == "veth"}
    uplinks = links_to(FAR_HOSTS) | {own[address] for address in addresses_of([own_host]) & own.keys()}
    hosts = {veths[index].peer_namespace for index in uplinks & veths.keys()}
    found: set[Address] = set()
    for namespace in {link.peer_namespace for link in veths.values()} - hosts - {b""}:
        with contextlib.suppress(OSError):  # It has just ended, or belongs to an outer user namespace.
            found.update(assigned_addresses(namespace))
    return found
