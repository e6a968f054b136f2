add_executable(print_owners EXCLUDE_FROM_ALL ${here}/programs/print_owners.cpp)
target_link_libraries(print_owners PRIVATE memberd::client memberd_options)
add_dependencies(system_test_programs print_owners)

# A second implementation in Python, written from RING.md alone, must agree on the ring.
memberd_add_script(unit ring-vectors unit/ring_reference.py ${here}/data/ring_vectors.json)

memberd_add_script(net share net/share_test.py ${memberd} ${memberctl})
memberd_add_script(net holds net/holds_test.py ${memberd} ${memberctl})
memberd_add_script(net owners net/owners_test.py ${memberd} ${memberctl})
memberd_mark_release(net:owners)
set_tests_properties(net:holds net:owners PROPERTIES COST 95)  # They wait for a minute, so they begin early.

memberd_add_ci_system_test(same-owners 45 system/same_owners_test.py ${programs} $<TARGET_FILE:print_owners> ${go})
