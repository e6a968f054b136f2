add_executable(service_user EXCLUDE_FROM_ALL ${here}/programs/service_user.cpp)  # for chaos/live/scale
target_link_libraries(service_user PRIVATE memberd::client memberd_options)

memberd_add_script(unit compare unit/compare_test.py)
memberd_add_script(unit chaos-leases unit/leases_test.py)
memberd_add_script(unit chaos-local-api unit/local_api_test.py)
memberd_add_script(unit chaos-options unit/options_test.py)
memberd_add_script(unit chaos-summary unit/summary_test.py)
memberd_add_script(unit contract-judge unit/contract_judge_test.py)
memberd_mark_long(unit:contract-judge)
memberd_add_script(unit mutant-verdict unit/mutant_verdict_test.py)
memberd_add_script(unit scale-report unit/scale_report_test.py)
memberd_add_command(unit mutants-fit ${MEMBERD_PYTHON} ${PROJECT_SOURCE_DIR}/chaos/mutants/run --check)

memberd_add_script(net peers net/peers_test.py ${memberd} ${memberctl})

memberd_add_ci_system_test(local-trials 50 system/local_trials_test.py ${programs})
memberd_add_ci_system_test(chaos-rounds 40 system/rounds_test.py ${programs})
memberd_add_system_test(verdicts 50 system/verdicts_test.py ${programs})
memberd_add_system_test(slow-time 90 system/slow_time_test.py ${programs})
if(is_release_build)
  memberd_add_system_test(game-day 250 system/game_day_test.py ${CMAKE_BINARY_DIR})
endif()
memberd_add_ci_system_test(contract 240 system/contract_test.py ${programs} ${go})
