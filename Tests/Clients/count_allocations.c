// For LD_PRELOAD: counts a process's allocations in the first 8 bytes of the file that
// ALLOCATION_COUNT_FILE names, and leaves the work to the allocator that the program links.

#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

static uint64_t before_mapping;
static uint64_t *count = &before_mapping;

__attribute__((constructor)) static void map_count(void) {
    const char *path = getenv("ALLOCATION_COUNT_FILE");
    int file = path ? open(path, O_RDWR) : -1;
    void *mapped = mmap(NULL, sizeof *count, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (mapped == MAP_FAILED) abort();
    close(file);
    count = mapped;
}

// Since glibc 2.34 a dlsym that succeeds allocates nothing, so it cannot come back here.
#define COUNTED(result, name, parameters, arguments)                                               \
    result name parameters {                                                                       \
        static result(*next) parameters;                                                           \
        if (!next) next = dlsym(RTLD_NEXT, #name);                                                 \
        __atomic_add_fetch(count, 1, __ATOMIC_RELAXED);                                            \
        return next arguments;                                                                     \
    }

COUNTED(void *, malloc, (size_t size), (size))
COUNTED(void *, calloc, (size_t items, size_t size), (items, size))
COUNTED(void *, realloc, (void *old, size_t size), (old, size))
COUNTED(void *, aligned_alloc, (size_t alignment, size_t size), (alignment, size))
COUNTED(int, posix_memalign, (void **out, size_t alignment, size_t size), (out, alignment, size))
// C++'s operator new, which jemalloc serves without malloc.
COUNTED(void *, _Znwm, (size_t size), (size))
