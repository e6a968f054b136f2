# shellcheck shell=sh
# Divides the tests of a GoogleTest program among COUNT processes that run at once. Fails if one of them fails.
#
#     side_by_side.sh COUNT PROGRAM ARGUMENT...
export GTEST_TOTAL_SHARDS="$1"
shift
# Not with &, which would make the tests ignore SIGINT.
seq 0 $((GTEST_TOTAL_SHARDS - 1)) | xargs -P 0 -I '{index}' env 'GTEST_SHARD_INDEX={index}' "$@"
