# shellcheck shell=bash disable=SC2154
# Decides whether a run of ctest has passed. tests/run sources this file, and defines `say`, `fail`, `contained` and `around`.

may_skip=yes
configuration=() # options of ctest that decide which tests exist
repeated=()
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

# judge_results PRESET EXIT_CODE_OF_CTEST
#
# Tests with real agents need a machine that isn't overloaded. What fails twice, the second time alone, is a fault.
judge_results() {
    local list=build/$1/Testing/Temporary/LastTestsFailed.log failed
    [[ $2 == 0 || -s $list ]] || fail "ctest ended with exit code $2 before it had run all tests."
    check_reports_and_skips "$1"
    [[ $2 != 0 ]] || return 0
    check_safety "$1"
    check_deterministic "$1"
    say "repeating the failed tests, one at a time"
    mapfile -t failed < <(cut -d: -f2- "$list")
    if ! contained "${around[@]}" ctest --preset "$1" "${configuration[@]}" --rerun-failed -j 1; then
        check_reports_and_skips "$1"
        fail "tests failed. To run one again: ${around[*]} ctest --preset $1 ${configuration[*]} -R NAME"
    fi
    repeated+=("${failed[@]/%/ ($1)}")
    check_reports_and_skips "$1"
}

# The last lines, also after a failure.
summarise_results() {
    rm -rf "$reports"
    ((${#skipped[@]} == 0)) || echo "Skipped, wholly or in part: ${skipped[*]}"
    ((${#repeated[@]} == 0)) || echo "Passed only when repeated: ${repeated[*]}"
}
