# shellcheck shell=bash disable=SC2154
# Decides whether a run of ctest has passed. tests/run sources this file, and defines `say`, `fail` and `contained`.

may_skip=yes
configuration=() # options of ctest that decide which tests exist
repeated=() # the lines that name the tests that passed only when repeated
skipped=()

# Most tests discard what their agents print, and kill them at the end. So the sanitizers write to files, also as another user.
reports=$(mktemp -d)
chmod 1777 "$reports"
export ASAN_OPTIONS=log_path=$reports/asan TSAN_OPTIONS=log_path=$reports/tsan

# forget_results PRESET: ctest keeps the lists of an earlier run until it has new ones.
forget_results() {
    rm -f "build/$1"/Testing/Temporary/LastTest*
}

# Fails for what no repeat can excuse: a sanitizer's report, or a skipped test where all must run.
check_reports_and_skips() {
    local logs=build/$1/Testing/Temporary files names
    mapfile -t files < <(grep -rl '^SUMMARY: ' "$reports")
    if ((${#files[@]} > 0)); then
        cat "${files[@]}" >&2
        fail "a sanitizer found a fault: see above."
    fi
    # Skipped by its exit code, or in part by GoogleTest or unittest, or by a filter that matches nothing.
    mapfile -t names < <({
        cut -d: -f2- "$logs/LastTestsDisabled.log" 2>/dev/null || true
        awk '/^[0-9]+\/[0-9]+ Test: / { name = $3 }
             /^\[  SKIPPED \]|^OK \(skipped=|^\[  PASSED  \] 0 tests|^Ran 0 tests/ { print name }' "$logs/LastTest.log"
    } | sort -u)
    skipped+=("${names[@]}")
    [[ ${#names[@]} == 0 || $may_skip == yes ]] || fail "here, a skipped test is a failure. $logs/LastTest.log has the reasons."
}

# Fails if a failed test has printed the marker of support/safety.py: a race would probably pass the repeat. A test that has passed
# may print it, because some break a program on purpose. ctest truncates output in its reports, but not in LastTest.log.
check_safety() {
    local logs=build/$1/Testing/Temporary names
    mapfile -t names < <(awk '/^[0-9]+\/[0-9]+ Test: / { name = $3 } /SAFETY VIOLATION: / { print name }' "$logs/LastTest.log" |
        grep -xFf <(cut -d: -f2- "$logs/LastTestsFailed.log") | sort -u)
    ((${#names[@]} == 0)) || fail "a safety check failed in ${names[*]}, which no repeat can excuse. $logs/LastTest.log has the output."
}

# Fails if a test with the label `unit` or `sim` has failed. Those are deterministic, so a second result would be a bug.
check_deterministic() {
    local names
    mapfile -t names < <(cut -d: -f2- "build/$1/Testing/Temporary/LastTestsFailed.log" | grep -E '^(unit|sim):')
    ((${#names[@]} == 0)) || fail "${names[*]} failed. A unit or sim test is deterministic, so it isn't repeated."
}

# output_of TEST LOG: prints the part of ctest's log that belongs to one test.
output_of() {
    awk -v test="$1" '/^[0-9]+\/[0-9]+ Testing: / { is_wanted = $3 == test } is_wanted' "$2"
}

# failed_cases_in LOG: prints the failed test cases, as GoogleTest, unittest, Go and our own scripts report them. A script without
# cases reports the check that has failed.
failed_cases_in() {
    LC_ALL=C sed -nE -e 's/^\[  FAILED  \] ([^ ,]+\.[^ ,]+).*/\1/p' \
        -e 's/^(FAIL|ERROR): (\w+) \((__main__\.)?([[:alnum:]_.]+)\.\2\).*/\4.\2/p' \
        -e 's/^(FAIL|ERROR): (\w+) \((__main__\.)?([[:alnum:]_.]+)\).*/\4.\2/p' \
        -e 's/^--- FAIL(ED)?: ([^ ]+).*/\2/p' \
        -e 's/^FAILED:? ([^(].{0,119}).*/\1/p' "$1" | LC_ALL=C sort -u
}

# unfinished_case_in LOG: prints the case of GoogleTest that was running when its program crashed or timed out.
unfinished_case_in() {
    LC_ALL=C awk '/^\[ RUN      \] / { name = $4 } /\[ +(OK|FAILED|SKIPPED) +\] / { name = "" }
                  END { if (name != "") print name " (crashed or timed out)" }' "$1"
}

# record_repeat PRESET TEST LOG
record_repeat() {
    local cases
    mapfile -t cases < <(failed_cases_in "$3" && unfinished_case_in "$3")
    repeated+=("  $2 ($1), first log: $3" "${cases[@]/#/    }")
}

# repeat_failed_tests PRESET: returns the exit code of ctest.
#
# ctest overwrites its log, so the first output of each test is saved before. Later runs don't remove it: the failure may be rare.
repeat_failed_tests() {
    local logs=build/$1/Testing/Temporary kept failed name status=0
    kept=build/$1/first-logs/$(date -u +%Y%m%dT%H%M%SZ)
    mapfile -t failed < <(cut -d: -f2- "$logs/LastTestsFailed.log")
    mkdir -p "$kept"
    for name in "${failed[@]}"; do
        output_of "$name" "$logs/LastTest.log" >"$kept/$name.log"
    done
    contained ctest --preset "$1" "${configuration[@]}" --rerun-failed -j 1 || status=$?
    for name in "${failed[@]}"; do
        # ctest writes a new list only if a test has failed again.
        if ((status == 0)) || ! grep -qxF -- "$name" <(cut -d: -f2- "$logs/LastTestsFailed.log"); then
            record_repeat "$1" "$name" "$kept/$name.log"
        fi
    done
    return "$status"
}

# judge_results PRESET EXIT_CODE_OF_CTEST
#
# Tests with real agents need a machine that isn't overloaded. What fails twice, the second time alone, is a fault.
judge_results() {
    local list=build/$1/Testing/Temporary/LastTestsFailed.log
    [[ $2 == 0 || -s $list ]] || fail "ctest ended with exit code $2 before it had run all tests."
    check_reports_and_skips "$1"
    [[ $2 != 0 ]] || return 0
    check_safety "$1"
    check_deterministic "$1"
    say "repeating the failed tests, one at a time"
    if ! repeat_failed_tests "$1"; then
        check_reports_and_skips "$1"
        fail "tests failed. To run one again: ctest --preset $1 ${configuration[*]} -R NAME"
    fi
    check_reports_and_skips "$1"
}

# The last lines, also after a failure.
summarise_results() {
    rm -rf "$reports"
    ((${#skipped[@]} == 0)) || echo "Skipped, wholly or in part: ${skipped[*]}"
    ((${#repeated[@]} == 0)) || printf '%s\n' "Passed only when repeated:" "${repeated[@]}"
}
