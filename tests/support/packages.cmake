# Finds what only the tests need, and sets `missing_packages`. selection.cmake leaves out the tests that need one of those.
set(missing_packages "")

# GoogleTest's CMake package stops with an error if only gmock is missing, as Debian allows. So the headers are looked for first.
find_path(MEMBERD_gtest_gtest_h gtest/gtest.h HINTS ${GTEST_ROOT} ${GTest_ROOT} ${GTest_DIR}/../../.. PATH_SUFFIXES include)
find_path(MEMBERD_gmock_gmock_h gmock/gmock.h HINTS ${MEMBERD_gtest_gtest_h})
if(EXISTS ${MEMBERD_gtest_gtest_h}/gtest/gtest.h AND EXISTS ${MEMBERD_gmock_gmock_h}/gmock/gmock.h)
  find_package(GTest QUIET)
endif()
memberd_require(libgtest-dev EXISTS ${MEMBERD_gtest_gtest_h}/gtest/gtest.h)
memberd_require(libgmock-dev TARGET GTest::gmock)
foreach(library GTest::gtest GTest::gmock GTest::gtest_main)
  if(NOT TARGET ${library})  # CMake wants the target even for a program that isn't built.
    add_library(${library} INTERFACE IMPORTED)
  endif()
endforeach()

# A program that links memberd::member needs the libraries of the static libzmq.
set(member_libraries norm pgm sodium gssapi_krb5 bsd)
set(member_packages libnorm-dev libpgm-dev libsodium-dev libkrb5-dev libbsd-dev)
foreach(library package IN ZIP_LISTS member_libraries member_packages)
  find_library(MEMBERD_LIBRARY_${library} ${library})
  memberd_require(${package} MEMBERD_LIBRARY_${library})
endforeach()

# The Debian packages python3-zmq and others belong to the system's Python. Another one on PATH may lack them.
set(MEMBERD_PYTHON /usr/bin/python3 CACHE FILEPATH "Python 3 with the packaged modules that tests use")
set(python_packages python3 python3-msgpack python3-xxhash python3-zmq)  # what the library and tests/support import
execute_process(COMMAND ${MEMBERD_PYTHON} -c "import importlib.util, sys; print(*filter(importlib.util.find_spec, sys.argv[1:]), sep=';')"
                        msgpack xxhash zmq gevent greenlet pytest pydantic fastapi prometheus_client ensurepip setuptools wheel
                OUTPUT_VARIABLE modules OUTPUT_STRIP_TRAILING_WHITESPACE RESULT_VARIABLE status ERROR_QUIET)
memberd_require(python3 status EQUAL 0)
foreach(module msgpack xxhash zmq gevent greenlet pytest pydantic fastapi setuptools wheel)
  memberd_require(python3-${module} ${module} IN_LIST modules)
endforeach()
memberd_require(python3-prometheus-client prometheus_client IN_LIST modules)
memberd_require(python3-venv ensurepip IN_LIST modules)

# The tests look for these programs on the PATH, not in CMake's prefixes.
set(tools git openssl pgrep adduser)
set(tool_packages git openssl procps adduser)
foreach(tool package IN ZIP_LISTS tools tool_packages)
  execute_process(COMMAND sh -c "PATH=$PATH:/usr/sbin; command -v ${tool}" OUTPUT_QUIET RESULT_VARIABLE status)
  memberd_require(${package} status EQUAL 0)
endforeach()
