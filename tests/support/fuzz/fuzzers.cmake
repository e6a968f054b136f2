# Each SUBJECT/fuzz/NAME_fuzz.cpp is a fuzz target, and corpus/NAME beside it holds its inputs. The preset fuzz builds it with libFuzzer.
# In all other presets, a test runs the inputs through it, so that old bugs can't come back. The test fails if there are no inputs.
# A target may have a dictionary NAME.dict, and its own mutations in NAME_mutator.cpp. libFuzzer writes into the first folder that it gets.
#
#   cmake --preset fuzz && cmake --build --preset fuzz
#   build/fuzz/bin/decode_fuzz -max_total_time=600 "$(mktemp -d)" tests/gossip/fuzz/corpus/decode
#   ctest --preset dev -L fuzz                                  (runs the inputs as a test)
add_custom_target(fuzzers)
add_library(fuzz_replay OBJECT EXCLUDE_FROM_ALL ${CMAKE_CURRENT_LIST_DIR}/replay_main.cpp)
target_link_libraries(fuzz_replay PRIVATE memberd_options)
foreach(subject ${MEMBERD_SUBJECTS})
  set(folder ${PROJECT_SOURCE_DIR}/tests/${subject}/fuzz)
  file(GLOB sources CONFIGURE_DEPENDS ${folder}/*_fuzz.cpp)
  foreach(source ${sources})
    get_filename_component(program ${source} NAME_WE)
    string(REGEX REPLACE "_fuzz$" "" name ${program})
    add_executable(${program} ${source})
    if(EXISTS ${folder}/${name}_mutator.cpp)  # Every preset has this target, so that clang-tidy knows the file.
      add_library(${name}_mutator OBJECT EXCLUDE_FROM_ALL ${folder}/${name}_mutator.cpp)
      target_link_libraries(${name}_mutator PRIVATE memberd_options)
    endif()
    if(MEMBERD_FUZZ)
      target_link_libraries(${program} PRIVATE $<TARGET_NAME_IF_EXISTS:${name}_mutator>)
      target_link_options(${program} PRIVATE -fsanitize=fuzzer)
      add_test(NAME fuzz:${name} COMMAND ${program} -runs=0 ${folder}/corpus/${name})
    else()
      target_link_libraries(${program} PRIVATE fuzz_replay)
      add_test(NAME fuzz:${name} COMMAND ${program} ${folder}/corpus/${name})
    endif()
    memberd_declare(fuzz:${name} fuzz 1 COMPUTES)
    set_property(TEST fuzz:${name} APPEND PROPERTY LABELS ${subject} short)
    target_link_libraries(${program} PRIVATE memberd_agent)
    add_dependencies(fuzzers ${program})
    add_dependencies(subject_${subject} ${program})
  endforeach()
endforeach()
