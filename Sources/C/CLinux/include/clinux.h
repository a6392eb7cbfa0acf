/* What Swift's importer cannot see of Linux: macros, variadic calls and feature-gated calls. */
#pragma once
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

int clinux_accept_nonblocking(int listener);
/* Whether the connection is reset or the peer has closed its side, also behind unread bytes. */
int clinux_peer_has_closed(int socket);
int clinux_fallocate_keep_nothing(int fd, off_t offset, off_t length);
void clinux_fallocate_keep_size(int fd, off_t offset, off_t length);
/* sync_file_range(2) without waiting, so it consumes no error that a later sync must report. */
void clinux_start_write_back(int fd, off_t offset, off_t length);
int clinux_sync_file_system(int fd);
/* Whether syncfs(2) on this descriptor is as durable as fsync(2), and reports the same errors. */
int clinux_sync_file_system_is_reliable(int fd);
/* renameat2(2) with RENAME_EXCHANGE. */
int clinux_exchange(const char *one, const char *other);
/* open(2) is variadic; the flags the project uses are named here. */
int clinux_open(const char *path, int flags, unsigned mode);
int clinux_o_direct(void);
/* 1 if no other descriptor or mapping of any process has the file; 0 if one has, or it is not known. */
int clinux_is_only_descriptor(int fd);
int clinux_is_tmpfs_or_overlay(int fd);
int clinux_set_thread_name(const char *name);
/* New files of this thread and its later threads get this owner; root keeps its access. */
int clinux_create_files_as(uid_t user, gid_t group);
/* Lets the calling thread reuse the large buffers that it allocates; does nothing without jemalloc. */
void clinux_reuse_large_buffers(void);
int clinux_eventfd(void);
/* memfd_create(2), closed on exec. */
int clinux_memory_file(void);
/* Processors in the affinity mask of the process. */
int clinux_usable_processors(void);
/* The processor that the calling thread runs on, or -1. */
int clinux_current_processor(void);
