# A second implementation in Python, written from PROTOCOL.md alone, must agree on the bytes of each message.
memberd_add_script(unit wire-vectors unit/wire_vectors_check.py ${here}/data/wire_vectors.txt ${PROJECT_SOURCE_DIR}/docs/reference/PROTOCOL.md)

memberd_add_background_test(sim lifeguard $<TARGET_FILE:memsim> lifeguard threshold --n 32 --c 2 --d-ms 16384)
memberd_add_background_test(sim sweep-short $<TARGET_FILE:memsim> sweep --first-seed 1 --seeds 4)
memberd_add_command(sim too-few-members $<TARGET_FILE:memsim> run --scenario orders --n 3)
set_tests_properties(sim:too-few-members PROPERTIES PASS_REGULAR_EXPRESSION "needs --n from 6 to 64")
memberd_mark_long(sim:lifeguard sim:sweep-short sim:too-few-members)
# Sanitizers make a sweep over five times as slow, so the CI runs these seeds on the release build, with the system tests.
if(NOT MEMBERD_SANITIZE)
  memberd_add_command(sim sweep-from-1 $<TARGET_FILE:memsim> sweep --first-seed 1 --seeds 48)
  memberd_add_command(sim sweep-from-151 $<TARGET_FILE:memsim> sweep --first-seed 151 --seeds 75)
  # The corpus of the sweep: seeds of a scenario that have found a fault. chaos/corpus holds only plans, which can't judge
  # overloaded members. The mutant `no-notification-after-healing` shows whether the second seed still needs its rule.
  foreach(seed 586210115 586210119)
    memberd_add_command(sim busy-partition-${seed} $<TARGET_FILE:memsim> run --scenario busy-partition --n 197 --seed ${seed} --set small=40 --set message_ms=8)
  endforeach()
  set(sweeps sim:sweep-from-1 sim:sweep-from-151 sim:busy-partition-586210115 sim:busy-partition-586210119)
  set_tests_properties(${sweeps} PROPERTIES TIMEOUT 1800 COST 300)  # They take longest, so they begin first.
  memberd_mark_long(${sweeps})
  memberd_mark_release(sim:sweep-from-151)
  set_property(TEST ${sweeps} APPEND PROPERTY LABELS system)
  add_dependencies(system_test_programs memsim)
endif()

memberd_add_script(net silent-peer net/silent_peer_test.py ${memberd})
memberd_add_script(net phi net/phi_test.py ${memberd} ${memberctl})
memberd_mark_release(net:phi)
memberd_add_script(net malformed-watch net/malformed_watch_test.py ${memberd})

memberd_add_ci_system_test(links 40 system/links_test.py ${memberd} ${memberctl})
memberd_add_ci_system_test(partial-partition 60 system/links_test.py ${memberd} ${memberctl} partial)
memberd_add_system_test(links-after-pauses 90 system/links_test.py ${memberd} ${memberctl} pauses)
memberd_add_ci_system_test(switches 60 system/switches_test.py ${memberd})
memberd_add_ci_system_test(icmp 5 system/icmp_test.py ${memberd})
memberd_add_system_test(kept-connections 130 system/kept_connections_test.py ${memberd} ${memberctl})

if(NOT is_release_build)
  return()
endif()

memberd_add_ci_system_test(small-group 80 system/small_group_test.py ${programs})

# No harmless event empties a cache among 1,000 members. Each join, leave and kill of `churn` changes some members' observers.
function(memberd_add_harmless_scenario name scenario)
  list(TRANSFORM ARGN PREPEND --set= OUTPUT_VARIABLE settings)
  memberd_add_test(system:caches-in-${name} system 1200 $<TARGET_FILE:memsim> run --scenario ${scenario} --n 1000 ${settings})
  set_tests_properties(system:caches-in-${name} PROPERTIES FAIL_REGULAR_EXPRESSION "needless_returns +[1-9]")
  memberd_mark_release(system:caches-in-${name})
endfunction()
memberd_add_harmless_scenario(churn churn duration_s=60 rate_per_s=0.5)
memberd_add_harmless_scenario(pauses pauses repeats=3)
memberd_add_harmless_scenario(loss-phase loss-phase phase_loss=0.1 on_s=60)
memberd_add_harmless_scenario(restart-of-a-tenth restart announced=1 down_s=3 victims=100)
memberd_add_harmless_scenario(restart-of-all restart announced=1 down_s=3 victims=1000)

memberd_add_slow_script(crowd 300 slow/crowd_test.py ${programs} 200)
set_tests_properties(system:crowd PROPERTIES RUN_SERIAL ON)
