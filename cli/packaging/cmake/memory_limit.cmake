# Lowers `variable`, a size in MiB, to the memory limit of this process's control group and of its parents, as a container or a systemd
# unit has one. `root` is empty, except in tests.
#
# A container may see its own group as the top of the hierarchy, although /proc names the path on the host. The walk ends there too.
function(memberd_apply_memory_limit variable root)
  set(groups "")
  if(EXISTS ${root}/proc/self/cgroup)
    file(STRINGS ${root}/proc/self/cgroup groups REGEX "^[0-9]+:(memory)?:/")  # version 1 or 2
  endif()
  set(least_mib ${${variable}})
  foreach(group IN LISTS groups)
    string(REGEX MATCH "^[0-9]+:([a-z]*):(.*)" group "${group}")
    set(folder "${root}/sys/fs/cgroup/${CMAKE_MATCH_1}")
    string(REPLACE / ";" names "${CMAKE_MATCH_2}")
    foreach(name IN LISTS names)
      string(APPEND folder "/${name}")
      foreach(limit memory.max memory.high memory.limit_in_bytes)
        if(EXISTS "${folder}/${limit}")
          file(STRINGS "${folder}/${limit}" bytes)
          if(bytes LESS 1e15)  # "max", or a number near 2^63, means no limit.
            math(EXPR mib "${bytes} / 1048576")
            if(mib LESS least_mib)
              set(least_mib ${mib})
            endif()
          endif()
        endif()
      endforeach()
    endforeach()
  endforeach()
  set(${variable} ${least_mib} PARENT_SCOPE)
endfunction()
