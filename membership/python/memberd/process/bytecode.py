"""What the last instruction of a frame says about how a function has ended.

Each release of Python changes its instructions, so this module names none. It compiles samples of what it looks for,
and compares with those.
"""

import dis
from types import FrameType

EXITS = "exit", "SystemExit"


def instructions_until(frame: FrameType) -> list[dis.Instruction]:
    return [one for one in dis.get_instructions(frame.f_code) if one.offset <= frame.f_lasti]


def ending_of(instructions: list[dis.Instruction]) -> tuple[tuple[str, str], ...]:
    """The instructions that return a value. The last one either has the value, or takes it from the one before.

    After a jump, the value may come from elsewhere.
    """
    last = instructions[-1]
    count = 2 if last.arg is None and not last.is_jump_target else 1
    return tuple((one.opname, repr(one.argval)) for one in instructions[-count:])


def operations_after_main(statement: str) -> set[str]:
    sample = list(dis.get_instructions(compile(statement, "<sample>", "exec")))
    start = next(index for index, one in enumerate(sample) if one.argval == "main")
    return {one.opname for one in sample[start + 1 :]}


SUCCESSES = {ending_of(list(dis.get_instructions(one))) for one in (lambda: None, lambda: 0, lambda: False)}
RETURNS = {ending[-1][0] for ending in (*SUCCESSES, ending_of(list(dis.get_instructions(lambda value: value))))}
# These call and raise. The sample has none that discards a result, after which a program would go on.
EXITING = operations_after_main("raise SystemExit(main())")


def has_returned(frame: FrameType) -> bool:
    return dis.opname[frame.f_code.co_code[frame.f_lasti]] in RETURNS


def has_returned_success(frame: FrameType) -> bool:
    """True if the function has ended with a literal None or 0."""
    return has_returned(frame) and ending_of(instructions_until(frame)) in SUCCESSES


def name_called_for_exit(frame: FrameType) -> str | None:
    """The name "main" if the frame is at the inner call of `sys.exit(main())`."""
    offset, instructions = frame.f_lasti, list(dis.get_instructions(frame.f_code))
    passed = (one for one in instructions if one.offset <= offset and one.opcode != dis.EXTENDED_ARG)
    operands = [one.argval for one in passed if one.arg is not None and one.opname not in EXITING][-2:]
    following = next((one.opname for one in instructions if one.offset > offset), "")
    return operands[1] if len(operands) == 2 and operands[0] in EXITS and following in EXITING else None


def has_only_exited_since(frame: FrameType, offset: int) -> bool:
    """True if the frame has gone on from the inner call of `sys.exit(main())`, but not beyond that statement."""
    since = {one.opname for one in instructions_until(frame) if one.offset > offset}
    return bool(since) and since <= EXITING
