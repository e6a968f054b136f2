# shellcheck shell=sh
# A job pool for Make: runs a command once fewer than SIZE commands of this pool are running.
#
#     job_pool.sh FOLDER SIZE COMMAND...
#
# A running job holds the lock of one numbered file, which the kernel releases even if the job is killed. Only the first waiting job
# polls these files; the other jobs sleep on the lock of the queue.
folder=$1 size=$2
shift 2
mkdir -p "$folder"
exec 8>>"$folder/queue"
flock 8 || exec "$@" # Some file systems have no locks.
number=0
until exec 9>>"$folder/$number" && flock -n 9; do
    number=$(((number + 1) % size))
    [ "$number" != 0 ] || sleep 0.2
done
exec 8>&-
"$@" 9>&- # A daemon that the command starts, such as sccache's server, must not inherit the lock.
exit $?
