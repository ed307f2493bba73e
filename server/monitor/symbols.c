#include "server/monitor/symbols.h"

#include "base/must.h"

#include <dlfcn.h>
#include <elf.h>
#include <fcntl.h>
#include <link.h>
#include <stdalign.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct function {
    uint64_t begins, size;
    const char *name; /* Points into the mapped file. */
};

struct symbols {
    uint8_t *file; /* The program's executable file, mapped into memory. */
    size_t size;
    uint64_t base;              /* The address at which the program was loaded. */
    struct function *functions; /* sorted by address */
    size_t count;
};

/* Returns a pointer to `n` elements of `size` bytes at `offset` in the file, or NULL if the file is too
 * short. */
static const void *file_range(const struct symbols *s, uint64_t offset, uint64_t n, size_t size)
{
    if (offset > s->size || n > (s->size - offset) / size)
        return NULL;
    return s->file + offset;
}

static const ElfW(Shdr) * find_section(const struct symbols *s, const char *name)
{
    const ElfW(Ehdr) *head = file_range(s, 0, 1, sizeof *head);
    const ElfW(Shdr) *sections =
        head == NULL ? NULL : file_range(s, head->e_shoff, head->e_shnum, sizeof *sections);
    if (sections == NULL || head->e_shoff % alignof(ElfW(Shdr)) != 0 ||
        memcmp(head->e_ident, ELFMAG, SELFMAG) != 0 || head->e_shstrndx >= head->e_shnum)
        return NULL;
    const ElfW(Shdr) *names = &sections[head->e_shstrndx];
    for (unsigned i = 0; i < head->e_shnum; i++) {
        uint64_t at = names->sh_offset + sections[i].sh_name;
        if (at < s->size && s->size - at > strlen(name) && memcmp(s->file + at, name, strlen(name) + 1) == 0)
            return &sections[i];
    }
    return NULL;
}

static int by_address(const void *a, const void *b)
{
    const struct function *x = a, *y = b;
    return x->begins < y->begins ? -1 : x->begins > y->begins;
}

static void read_table(struct symbols *s, const ElfW(Shdr) * table, const ElfW(Shdr) * texts)
{
    size_t count = table->sh_size / sizeof(ElfW(Sym));
    /* The section .midge.symtab may be unaligned, so the symbols are read with memcpy. */
    const uint8_t *all = file_range(s, table->sh_offset, count, sizeof(ElfW(Sym)));
    if (all == NULL || texts->sh_size == 0 || texts->sh_offset > s->size ||
        texts->sh_size > s->size - texts->sh_offset || s->file[texts->sh_offset + texts->sh_size - 1] != '\0')
        return;
    s->functions = calloc(count, sizeof *s->functions);
    for (size_t i = 0; s->functions != NULL && i < count; i++) {
        ElfW(Sym) symbol;
        memcpy(&symbol, all + i * sizeof symbol, sizeof symbol);
        if (ELF64_ST_TYPE(symbol.st_info) == STT_FUNC && symbol.st_value != 0 &&
            symbol.st_name < texts->sh_size)
            s->functions[s->count++] =
                (struct function){.begins = symbol.st_value,
                                  .size = symbol.st_size,
                                  .name = (char *)s->file + texts->sh_offset + symbol.st_name};
    }
    if (s->functions != NULL)
        qsort(s->functions, s->count, sizeof *s->functions, by_address);
}

/* Stores the load address of the first object that dl_iterate_phdr reports, which is the program. */
static int store_load_address(struct dl_phdr_info *info, size_t, void *base)
{
    *(uint64_t *)base = info->dlpi_addr;
    return 1;
}

static void map_program(struct symbols *s)
{
    struct stat st;
    int fd = open("/proc/self/exe", O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    if (fstat(fd, &st) == 0 && st.st_size > 0) {
        void *p = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
        if (p != MAP_FAILED) {
            s->file = p;
            s->size = (size_t)st.st_size;
        }
    }
    close(fd);
}

struct symbols *symbols_new(void)
{
    struct symbols *s = must_calloc(1, sizeof *s);
    dl_iterate_phdr(store_load_address, &s->base);
    map_program(s);
    if (s->file == NULL)
        return s;
    const ElfW(Shdr) *table = find_section(s, ".symtab"), *texts = find_section(s, ".strtab");
    if (table == NULL || texts == NULL) {
        table = find_section(s, ".midge.symtab");
        texts = find_section(s, ".midge.strtab");
    }
    if (table != NULL && texts != NULL)
        read_table(s, table, texts);
    return s;
}

void symbols_free(struct symbols *s)
{
    if (s == NULL)
        return;
    if (s->file != NULL)
        munmap(s->file, s->size);
    free(s->functions);
    free(s);
}

/* Returns the function that contains `address`, or NULL. */
static const struct function *find(const struct symbols *s, uint64_t address)
{
    size_t low = 0, high = s->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (s->functions[middle].begins <= address)
            low = middle + 1;
        else
            high = middle;
    }
    const struct function *f = low == 0 ? NULL : &s->functions[low - 1];
    return f != NULL && address - f->begins < (f->size > 0 ? f->size : 1) ? f : NULL;
}

struct symbol symbols_find(const struct symbols *s, uint64_t address)
{
    Dl_info info;
    const struct function *f = find(s, address - s->base);
    if (f != NULL)
        return (struct symbol){.name = slice_str(f->name), .begins = f->begins + s->base};
    if (dladdr((void *)(uintptr_t)address, &info) == 0)
        return (struct symbol){.begins = address};
    if (info.dli_sname != NULL)
        return (struct symbol){.name = slice_str(info.dli_sname),
                               .begins = (uint64_t)(uintptr_t)info.dli_saddr};
    const char *slash = strrchr(info.dli_fname, '/');
    return (struct symbol){.name = slice_str(slash == NULL ? info.dli_fname : slash + 1),
                           .begins = (uint64_t)(uintptr_t)info.dli_fbase};
}
