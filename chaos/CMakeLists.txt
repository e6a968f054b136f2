# The simulator, and the program memsim that runs it.
# Plans and scenarios only say what happens. To optimise them would take longer than it saves.
file(GLOB MEMBERD_PLAN_SOURCES CONFIGURE_DEPENDS plan/*.cpp scenarios/*.cpp)
add_library(memberd_plans OBJECT ${MEMBERD_PLAN_SOURCES})
target_link_libraries(memberd_plans PRIVATE memberd_member PkgConfig::XXHASH nlohmann_json::nlohmann_json)
file(GLOB MEMBERD_SIM_SOURCES CONFIGURE_DEPENDS sim/*.cpp)
add_library(memberd_sim STATIC ${MEMBERD_SIM_SOURCES} $<TARGET_OBJECTS:memberd_plans>)
memberd_compile_for_speed(memberd_sim)
target_link_libraries(memberd_sim PUBLIC memberd_member
                      PRIVATE PkgConfig::XXHASH nlohmann_json::nlohmann_json)

# memsim prints the commit from which it was built.
set(MEMBERD_COMMIT_FILE ${CMAKE_CURRENT_BINARY_DIR}/commit.cpp)
add_custom_target(memberd_commit BYPRODUCTS ${MEMBERD_COMMIT_FILE}
                  COMMAND ${CMAKE_COMMAND} -DSOURCE=${PROJECT_SOURCE_DIR} -DFILE=${MEMBERD_COMMIT_FILE}
                          -P ${CMAKE_CURRENT_SOURCE_DIR}/commit.cmake)

file(GLOB MEMSIM_SOURCES CONFIGURE_DEPENDS commands/*.cpp)
add_executable(memsim memsim.cpp ${MEMSIM_SOURCES} ${MEMBERD_COMMIT_FILE})
set_source_files_properties(${MEMBERD_COMMIT_FILE} PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # Changes with every commit.
add_dependencies(memsim memberd_commit)
target_link_libraries(memsim PRIVATE memberd_sim nlohmann_json::nlohmann_json)
memberd_link_for_speed(memsim)

# The subscriber of probes/README.md.
if(TARGET memberd::member)
  add_executable(subscriber_probe probes/probe.cpp)
  target_link_libraries(subscriber_probe PRIVATE memberd::member memberd_options)
endif()

# Visits all states that two machines can reach by the rules of failover.
add_executable(failover_model model/failover.cpp model/failover_model.cpp)
memberd_compile_for_speed(failover_model)
target_link_libraries(failover_model PRIVATE memberd_options)
# The same for a new lock, in a store that loses records.
add_executable(new_lock_model model/new_lock_model.cpp)
memberd_compile_for_speed(new_lock_model)
target_link_libraries(new_lock_model PRIVATE memberd_options)
# The same for one name in two lease stores.
add_executable(two_stores_model model/two_stores_model.cpp)
memberd_compile_for_speed(two_stores_model)
target_link_libraries(two_stores_model PRIVATE memberd_options)
# Schedules of faults on three hot standbys, with the product's supervisor.
file(GLOB SUPERVISOR_MODEL_SOURCES CONFIGURE_DEPENDS model/supervisor/*.cpp)
add_executable(supervisor_model ${SUPERVISOR_MODEL_SOURCES})
memberd_compile_for_speed(supervisor_model)
target_link_libraries(supervisor_model PRIVATE memberd_supervision)
target_sources(supervisor_model PRIVATE $<TARGET_OBJECTS:memberd_lease>)  # See memberd_link_for_speed().
# The same for a fast takeover, with the code of the product.
add_executable(fast_takeover_model model/fast_takeover_model.cpp)
memberd_compile_for_speed(fast_takeover_model)
target_link_libraries(fast_takeover_model PRIVATE memberd_agent)
# The same for the handoff of keep(), with the code of the product.
file(GLOB HANDOFF_MODEL_SOURCES CONFIGURE_DEPENDS model/handoff/*.cpp)
add_executable(handoff_model ${HANDOFF_MODEL_SOURCES})
memberd_compile_for_speed(handoff_model)
target_link_libraries(handoff_model PRIVATE memberd_detector memberd::client memberd_options nlohmann_json::nlohmann_json)
# The same for key rotation.
file(GLOB ROTATION_MODEL_SOURCES CONFIGURE_DEPENDS model/rotation/*.cpp)
add_executable(rotation_model ${ROTATION_MODEL_SOURCES})
memberd_compile_for_speed(rotation_model)
target_link_libraries(rotation_model PRIVATE memberd_agent)
