// For LD_PRELOAD: counts a process's system calls on sockets, files and event loops, in the first
// 8 bytes of the file that CALL_COUNT_FILE names.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>

static uint64_t before_mapping;
static uint64_t *count = &before_mapping;

__attribute__((constructor)) static void map_count(void) {
    const char *path = getenv("CALL_COUNT_FILE");
    int file = path ? open(path, O_RDWR) : -1;
    void *mapped = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    count = mapped;
}

// None has more than six arguments, and all of those are passed in registers.
#define COUNTED(name)                                                                              \
    long counted_##name(long a, long b, long c, long d, long e, long f) __asm__(#name);            \
    long counted_##name(long a, long b, long c, long d, long e, long f) {                          \
        static long (*next)(long, long, long, long, long, long);                                   \
        if (!next) next = dlsym(RTLD_NEXT, #name);                                                 \
        __atomic_add_fetch(count, 1, __ATOMIC_RELAXED);                                            \
        return next(a, b, c, d, e, f);                                                             \
    }

COUNTED(send)
COUNTED(sendmsg)
COUNTED(recv)
COUNTED(read)
COUNTED(write)
COUNTED(writev)
COUNTED(pwrite)
COUNTED(fdatasync)
COUNTED(epoll_wait)
COUNTED(epoll_pwait)
COUNTED(epoll_ctl)
COUNTED(sched_yield)
COUNTED(usleep)
