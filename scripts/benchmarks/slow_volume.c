// A model of a cloud volume, for LD_PRELOAD: 1 ms per I/O, 3,000 I/Os and 125 MB per second.
//
// The volume has no volatile cache. A direct read or write takes the latency, and a sync with
// nothing to write is free. Buffered writes are charged when they are synced, and the sync of a file
// that has grown pays for the file system's journal. Any other read is charged with the bytes that
// the kernel fetches for it, read-ahead included. Calls of several threads overlap.
//
// Not modelled: write-back without a sync, and the rounding of buffered writes to pages.
// Files that use the same descriptor between two syncs count as one.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/resource.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#ifndef SLOWDOWN
#define SLOWDOWN 1
#endif

enum {
    SECOND = 1000000000,
    LATENCY = 1000000,
    IOS_PER_SECOND = 3000 / SLOWDOWN,
    BYTES_PER_SECOND = 125000000 / SLOWDOWN,
    MAX_IO_BYTES = 256 << 10,
    // How much unused capacity may be spent at once.
    BURST = 20000000,
    // A commit of the journal is two writes in a row.
    JOURNAL_IOS = 2,
    DESCRIPTORS = 1 << 16,
};

// The C library's function of that name.
#define REAL(name)                                                                                 \
    ({                                                                                             \
        static __typeof__(name) *real;                                                             \
        if (!real) real = dlsym(RTLD_NEXT, #name);                                                 \
        real;                                                                                      \
    })

// What the next sync of a descriptor has to write.
static struct unsynced {
    atomic_long bytes;
    atomic_bool has_grown;
} files[DESCRIPTORS];

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static long busy_until;

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static long max(long one, long other) { return one > other ? one : other; }

static long ios_for(long bytes) { return (bytes + MAX_IO_BYTES - 1) / MAX_IO_BYTES; }

static bool is_direct(int fd) { return fcntl(fd, F_GETFL) & O_DIRECT; }

// Returns when the volume would have finished work that began at `start`, with `trips` in a row.
static void wait_for_volume(long start, long bytes, long ios, long trips) {
    long cost = max(ios * SECOND / IOS_PER_SECOND, bytes * (SECOND / BYTES_PER_SECOND));
    pthread_mutex_lock(&lock);
    busy_until = max(busy_until, start - BURST) + cost;
    long end = max(busy_until, start) + trips * LATENCY;
    pthread_mutex_unlock(&lock);
    struct timespec deadline = {end / SECOND, end % SECOND};
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &deadline, NULL) == EINTR) continue;
}

ssize_t pwritev(int fd, const struct iovec *vectors, int count, off_t offset) {
    long start = now();
    struct stat before;
    if (fstat(fd, &before) != 0) return -1;
    ssize_t written = REAL(pwritev)(fd, vectors, count, offset);
    if (written <= 0) return written;
    struct unsynced *file = &files[fd % DESCRIPTORS];
    if (offset + written > before.st_size) file->has_grown = true;
    if (is_direct(fd)) {
        wait_for_volume(start, written, ios_for(written), 1);
    } else {
        file->bytes += written;
    }
    return written;
}

ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
    return pwritev(fd, &(struct iovec){(void *)bytes, count}, 1, offset);
}

// The bytes that the calling thread has asked any disk for.
static long fetched_bytes(void) {
    struct rusage usage;
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? usage.ru_inblock * 512 : 0;
}

static void charge_read(long start, long bytes) {
    if (bytes > 0) wait_for_volume(start, bytes, ios_for(bytes), 1);
}

ssize_t pread(int fd, void *bytes, size_t count, off_t offset) {
    long start = now(), before = fetched_bytes();
    ssize_t got = REAL(pread)(fd, bytes, count, offset);
    if (got > 0) charge_read(start, is_direct(fd) ? got : fetched_bytes() - before);
    return got;
}

ssize_t sendfile(int socket, int fd, off_t *offset, size_t count) {
    long start = now(), before = fetched_bytes();
    ssize_t sent = REAL(sendfile)(socket, fd, offset, count);
    if (sent > 0) charge_read(start, fetched_bytes() - before);
    return sent;
}

// The names under which a program built with _FILE_OFFSET_BITS=64 calls them.
__typeof__(pwritev64) pwritev64 __attribute__((alias("pwritev")));
__typeof__(pwrite64) pwrite64 __attribute__((alias("pwrite")));
__typeof__(pread64) pread64 __attribute__((alias("pread")));
__typeof__(sendfile64) sendfile64 __attribute__((alias("sendfile")));

// Runs `real` on `fd`, and charges what the descriptors from `first` to `last` have not synced.
static int sync_files(int (*real)(int), int fd, int first, int last, bool commits_journal) {
    long start = now(), bytes = 0, ios = 0;
    if (real(fd) != 0) return -1;
    for (int index = first; index <= last; index++) {
        struct unsynced *file = &files[index % DESCRIPTORS];
        if (!file->bytes && !file->has_grown) continue;
        long unsynced = atomic_exchange(&file->bytes, 0);
        bytes += unsynced;
        ios += ios_for(unsynced);
        commits_journal |= atomic_exchange(&file->has_grown, false);
    }
    long journal = commits_journal ? JOURNAL_IOS : 0;
    if (ios + journal > 0) wait_for_volume(start, bytes, ios + journal, (ios > 0) + journal);
    return 0;
}

int fdatasync(int fd) { return sync_files(REAL(fdatasync), fd, fd, fd, false); }

int fsync(int fd) { return sync_files(REAL(fsync), fd, fd, fd, true); }

int syncfs(int fd) { return sync_files(REAL(syncfs), fd, 0, DESCRIPTORS - 1, true); }
