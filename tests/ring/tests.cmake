add_executable(print_owners EXCLUDE_FROM_ALL ${here}/programs/print_owners.cpp)
target_link_libraries(print_owners PRIVATE memberd::client memberd_options)
add_dependencies(system_test_programs print_owners)

# A second implementation in Python, written from RING.md alone, must agree on the ring.
memberd_add_script(unit ring-vectors 1 unit/ring_reference.py ${here}/data/ring_vectors.json)

memberd_add_script(net share 4 net/share_test.py ${memberd} ${memberctl})
memberd_add_script(net holds 40 net/holds_test.py ${memberd} ${memberctl})
memberd_add_script(net owners 130 net/owners_test.py ${memberd} ${memberctl})

memberd_add_script(system same-owners 65 system/same_owners_test.py ${programs} $<TARGET_FILE:print_owners> ${go})
