# What is built to be used also says when its last commit was made, so that each change has a higher version. (A shallow clone
# can't count its commits.) Other builds leave it out: else each commit would link all tests again.
set(MEMBERD_VERSION ${PROJECT_VERSION})
if(CMAKE_BUILD_TYPE MATCHES "^Rel")
  cmake_path(GET PROJECT_SOURCE_DIR PARENT_PATH above)
  execute_process(COMMAND ${CMAKE_COMMAND} -E env TZ=UTC GIT_CEILING_DIRECTORIES=${above}
                          git -C ${PROJECT_SOURCE_DIR} -c safe.directory=* log -1 --date=format-local:%Y%m%d.%H%M%S --format=+%cd
                  OUTPUT_VARIABLE time OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  string(APPEND MEMBERD_VERSION "${time}")
endif()
