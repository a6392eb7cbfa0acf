#define _GNU_SOURCE
#include "clinux.h"
#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/magic.h>
#include <linux/securebits.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/fsuid.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

int clinux_accept_nonblocking(int listener) {
    return accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
}
int clinux_fallocate_keep_nothing(int fd, off_t offset, off_t length) {
    return fallocate(fd, 0, offset, length);
}
int clinux_is_only_descriptor(int fd) {
    /* An open during the lease sends a signal. SIGIO would end the process; SIGURG is ignored. */
    if (fcntl(fd, F_SETSIG, SIGURG) != 0 || fcntl(fd, F_SETLEASE, F_WRLCK) != 0) return 0;
    return fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}
int clinux_is_tmpfs_or_overlay(int fd) {
    struct statfs volume;
    if (fstatfs(fd, &volume) != 0) return 0;
    return volume.f_type == TMPFS_MAGIC || volume.f_type == OVERLAYFS_SUPER_MAGIC;
}
int clinux_peer_has_closed(int socket) {
    struct pollfd request = {.fd = socket, .events = POLLRDHUP};
    return poll(&request, 1, 0) > 0;
}
void clinux_fallocate_keep_size(int fd, off_t offset, off_t length) {
    fallocate(fd, FALLOC_FL_KEEP_SIZE, offset, length);
}
void clinux_start_write_back(int fd, off_t offset, off_t length) {
    sync_file_range(fd, offset, length, SYNC_FILE_RANGE_WRITE);
}
int clinux_sync_file_system(int fd) {
    struct statfs volume;
    if (syncfs(fd) != 0 || fstatfs(fd, &volume) != 0) return -1;
    if (volume.f_type != XFS_SUPER_MAGIC) return 0;
    /* XFS's syncfs flushes the disk's cache only if it writes the journal, which an overwrite does
       not need. So the directory gets a change to commit. */
    return futimens(fd, NULL) == 0 ? fsync(fd) : -1;
}
int clinux_sync_file_system_is_reliable(int fd) {
    struct utsname system;
    struct statfs volume;
    unsigned major, minor;
    if (uname(&system) != 0 || fstatfs(fd, &volume) != 0) return 0;
    if (sscanf(system.release, "%u.%u", &major, &minor) != 2) return 0;
    /* Before Linux 5.17, syncfs drops the errors of the journal's commit. */
    if (major < 5 || (major == 5 && minor < 17)) return 0;
    switch ((uint32_t)volume.f_type) {
    case EXT4_SUPER_MAGIC:
    case XFS_SUPER_MAGIC:
    case BTRFS_SUPER_MAGIC:
    case TMPFS_MAGIC:
        return 1;
    default:
        return 0;
    }
}
int clinux_exchange(const char *one, const char *other) {
    return renameat2(AT_FDCWD, one, AT_FDCWD, other, RENAME_EXCHANGE);
}
int clinux_open(const char *path, int flags, unsigned mode) {
    return open(path, flags | O_CLOEXEC, mode);
}
int clinux_o_direct(void) { return O_DIRECT; }
int clinux_set_thread_name(const char *name) { return pthread_setname_np(pthread_self(), name); }
int clinux_create_files_as(uid_t user, gid_t group) {
    if (prctl(PR_SET_SECUREBITS, prctl(PR_GET_SECUREBITS) | SECBIT_NO_SETUID_FIXUP) != 0) return -1;
    setfsgid(group);
    setfsuid(user);
    /* These calls report no error, only the previous id. */
    return (uid_t)setfsuid(user) == user ? 0 : -1;
}
int clinux_memory_file(void) { return memfd_create("chronik", MFD_CLOEXEC); }

int clinux_eventfd(void) { return eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK); }
int clinux_usable_processors(void) {
    cpu_set_t allowed;
    return sched_getaffinity(0, sizeof allowed, &allowed) == 0 ? CPU_COUNT(&allowed) : 1;
}
int clinux_current_processor(void) { return sched_getcpu(); }
