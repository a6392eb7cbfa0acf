/* For LD_PRELOAD: a volume without a volatile cache. A write to the WAL takes 1 ms, and an fdatasync
 * no time. The name of each thread that makes such a write is appended to the file WAL_WRITERS.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor) {
    (void)descriptor;
    return 0;
}

ssize_t pwrite(int descriptor, const void *bytes, size_t count, off_t offset) {
    char link[32], path[4096], thread[16] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    ssize_t length = readlink(link, path, sizeof path);
    if (length > 4 && memcmp(path + length - 4, ".wal", 4) == 0) {
        prctl(PR_GET_NAME, thread);
        int writers = open(getenv("WAL_WRITERS"), O_WRONLY | O_CREAT | O_APPEND, 0600);
        dprintf(writers, "%s\n", thread);
        close(writers);
        usleep(1000);
    }
    return syscall(SYS_pwrite64, descriptor, bytes, count, offset);
}
