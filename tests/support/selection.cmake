# Decides which tests ctest runs, and which programs the target `all` builds for them. Included after the last test.
#
# Without MEMBERD_DEVELOPER_MODE, only the short tests are wanted. A wanted test is left out if it needs a missing package.

# Sets `result` to the missing ones among the given packages, and among those that the given programs link.
function(memberd_find_missing result packages programs)
  foreach(program ${programs})
    get_target_property(libraries ${program} LINK_LIBRARIES)
    if(libraries MATCHES "GTest::")
      list(APPEND packages libgtest-dev libgmock-dev)
    endif()
    if(libraries MATCHES "memberd::(member|testing)")
      list(APPEND packages ${member_packages})
    endif()
  endforeach()
  list(JOIN missing_packages "|" missing)
  list(FILTER packages INCLUDE REGEX "^(${missing})$")
  set(${result} ${packages} PARENT_SCOPE)
endfunction()

get_directory_property(targets BUILDSYSTEM_TARGETS)
foreach(target ${targets})
  memberd_find_missing(missing "" ${target})
  if(missing)
    set_target_properties(${target} PROPERTIES EXCLUDE_FROM_ALL ON)
  endif()
endforeach()

set(unwanted_tests "")
set(left_out_tests "")
set(wanted_packages "")
get_directory_property(tests TESTS)
foreach(test ${tests})
  get_property(labels TEST ${test} PROPERTY LABELS)
  get_property(its_programs TEST ${test} PROPERTY MEMBERD_PROGRAMS)
  get_property(its_packages TEST ${test} PROPERTY MEMBERD_PACKAGES)
  memberd_find_missing(missing "${its_packages}" "${its_programs}")
  string(REGEX MATCH ";(long|release|system|slow|model);" is_long ";${labels};")
  if(is_long AND NOT MEMBERD_DEVELOPER_MODE)
    list(APPEND unwanted_tests ${test})
  elseif(missing)
    list(APPEND left_out_tests ${test})
    list(APPEND wanted_packages ${missing})
  elseif(its_programs AND NOT is_long)
    add_dependencies(short_test_programs ${its_programs})
  endif()
endforeach()

# ctest reads this file in the folder in which it starts.
foreach(folder ${PROJECT_BINARY_DIR} ${CMAKE_CURRENT_BINARY_DIR})
  file(WRITE ${folder}/CTestCustom.cmake "set(CTEST_CUSTOM_TESTS_IGNORE ${unwanted_tests} ${left_out_tests})\n")
endforeach()

set(notice "")
if(left_out_tests)
  list(REMOVE_DUPLICATES wanted_packages)
  list(JOIN wanted_packages " " packages)
  list(JOIN left_out_tests " " tests)
  string(CONCAT notice "Leaving out tests that need missing packages: ${tests}\n"
                       "To get them on Debian or Ubuntu, run this as root, and then cmake again:\n  apt-get install ${packages}\n")
  message(NOTICE "${notice}")
endif()
file(WRITE ${PROJECT_BINARY_DIR}/left-out-tests.txt "${notice}")  # tests/run fails unless it is empty.
