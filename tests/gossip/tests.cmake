# A second implementation in Python, written from PROTOCOL.md alone, must agree on the bytes of each message.
memberd_add_script(unit wire-vectors 1 unit/wire_vectors_check.py ${here}/data/wire_vectors.txt ${PROJECT_SOURCE_DIR}/docs/reference/PROTOCOL.md)

memberd_add_command(sim lifeguard 1 $<TARGET_FILE:memsim> lifeguard threshold --n 32 --c 2 --d-ms 16384)
memberd_add_command(sim too-few-members 1 $<TARGET_FILE:memsim> run --scenario orders --n 3)
set_tests_properties(sim:too-few-members PROPERTIES PASS_REGULAR_EXPRESSION "needs --n from 6 to 64")
# Sanitizers make a sweep over five times as slow, so they get only a few seeds.
if(MEMBERD_SANITIZE)
  memberd_add_command(sim sweep-from-1 5 $<TARGET_FILE:memsim> sweep --first-seed 1 --seeds 4)
else()
  memberd_add_command(sim sweep-from-1 25 $<TARGET_FILE:memsim> sweep --first-seed 1 --seeds 48)
  memberd_add_command(sim sweep-from-151 75 $<TARGET_FILE:memsim> sweep --first-seed 151 --seeds 75)
  # The corpus of the sweep: seeds of a scenario that have found a fault. chaos/corpus holds only plans, which can't judge
  # overloaded members.
  foreach(seed 586210115 586210119 586210126 586210127)
    memberd_add_command(sim busy-partition-${seed} 25 $<TARGET_FILE:memsim> run --scenario busy-partition --n 197 --seed ${seed} --set small=40 --set message_ms=8)
  endforeach()
endif()

memberd_add_script(net silent-peer 20 net/silent_peer_test.py ${memberd})
memberd_add_script(net phi 60 net/phi_test.py ${memberd} ${memberctl})
memberd_add_script(net malformed-watch 1 net/malformed_watch_test.py ${memberd})

memberd_add_script(system links 50 system/links_test.py ${memberd} ${memberctl})
memberd_add_script(system partial-partition 45 system/links_test.py ${memberd} ${memberctl} partial)
memberd_add_script(system links-after-pauses 90 system/links_test.py ${memberd} ${memberctl} pauses)
memberd_add_script(system switches 75 system/switches_test.py ${memberd})
memberd_add_script(system icmp 5 system/icmp_test.py ${memberd})
memberd_add_script(system kept-connections 110 system/kept_connections_test.py ${memberd} ${memberctl})

if(NOT is_release_build)
  return()
endif()

memberd_add_script(system small-group 65 system/small_group_test.py ${programs})

# No harmless event empties a cache among 1,000 members. Each join, leave and kill of `churn` changes some members' observers.
add_dependencies(system_test_programs memsim)
function(memberd_add_harmless_scenario name seconds scenario)
  list(TRANSFORM ARGN PREPEND --set= OUTPUT_VARIABLE settings)
  memberd_add_command(system caches-in-${name} ${seconds} nice $<TARGET_FILE:memsim> run --scenario ${scenario} --n 1000 ${settings} COMPUTES)
  set_tests_properties(system:caches-in-${name} PROPERTIES FAIL_REGULAR_EXPRESSION "needless_returns +[1-9]")
endfunction()
memberd_add_harmless_scenario(churn 60 churn duration_s=60 rate_per_s=0.5)
memberd_add_harmless_scenario(pauses 60 pauses repeats=3)
memberd_add_harmless_scenario(loss-phase 60 loss-phase phase_loss=0.1 on_s=60)
memberd_add_harmless_scenario(restart-of-a-tenth 60 restart announced=1 down_s=3 victims=100)
memberd_add_harmless_scenario(restart-of-all 60 restart announced=1 down_s=3 victims=1000)

memberd_add_script(slow crowd 100 slow/crowd_test.py ${programs} 200 ALONE)
