/* `./build.sh bench bare`: the least that the loads of wide.py can cost on this machine.
 *
 * Each row is the processor time of a loop that makes only the system calls, or runs only the cipher or the
 * compressor, that one operation needs. docs/internals/costs.md compares them with the server. The files lie
 * in $TMPDIR. Linux only. */
#include "base/disk.h"
#include "base/must.h"
#include "base/s2.h"
#include "store/files.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>
#include <zlib.h>

enum { FILES = 1000, GROUPS = 100, WINDOW = 16 << 10, MIB = 1 << 20, MESSAGE = 500, PAGE_OF_CONSUMER = 4600 };

static uint8_t text[MIB], scratch[2 * MIB];

static void require(bool holds, const char *call)
{
    if (!holds) {
        perror(call);
        exit(1);
    }
}

/* Prints the calling thread's processor time for one of `count` calls, divided by `parts`. */
static void measure(const char *name, void (*operation)(unsigned), unsigned count, double parts)
{
    struct timespec from, to;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &from);
    for (unsigned i = 0; i < count; i++)
        operation(i);
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &to);
    const double us = (double)(to.tv_sec - from.tv_sec) * 1e6 + (double)(to.tv_nsec - from.tv_nsec) / 1e3;
    printf("| %s | %.1f |\n", name, us / count / parts);
}

/* ---- files ---- */

/* Returns the path of a file of stream `i`, which is valid until the second next call. */
static const char *path_of(unsigned i, const char *name)
{
    static char paths[2][64];
    static unsigned next;
    char *path = paths[next++ % 2];
    snprintf(path, sizeof paths[0], "%u/%s", i, name);
    return path;
}

static void make_dir(unsigned i, const char *name)
{
    require(mkdir(path_of(i, name), 0700) == 0, "mkdir");
}

static void put(unsigned i, const char *name, size_t size)
{
    const int fd = open(path_of(i, name), O_WRONLY | O_CREAT, 0600);
    require(fd >= 0 && (size == 0 || write(fd, text, size) >= 0) && close(fd) == 0, name);
}

static void get(unsigned i, const char *name)
{
    const int fd = open(path_of(i, name), O_RDONLY);
    require(fd >= 0 && read(fd, scratch, DISK_PAGE) >= 0 && close(fd) == 0, name);
}

static void sync_path(unsigned i, const char *name)
{
    const int fd = open(path_of(i, name), O_RDONLY);
    require(fd >= 0 && fsync(fd) == 0 && close(fd) == 0, name);
}

static void list(unsigned i, const char *name, bool with_sizes)
{
    char file[DISK_PATH_MAX];
    struct stat st;
    struct files_list l;
    const char *dir = path_of(i, name);
    require(files_list_dir(disk_posix(), dir, &l) == STORE_OK, dir);
    for (size_t k = 0; with_sizes && k < l.count; k++)
        require(l.is_dir[k] || (files_path(file, dir, l.names[k]) && stat(file, &st) == 0), "stat");
    files_free_list(&l);
}

static void create_stream(unsigned i)
{
    make_dir(i, "");
    make_dir(i, "msgs");
    make_dir(i, "obs");
    put(i, "meta.inf", 500);
    put(i, "meta.sum", 16);
    put(i, "msgs/1.blk", 0);
}

static void publish_first(unsigned i)
{
    const int fd = open(path_of(i, "msgs/1.blk"), O_WRONLY);
    require(fd >= 0 && fallocate(fd, FALLOC_FL_KEEP_SIZE, 0, WINDOW) == 0 && write(fd, text, 164) >= 0 &&
                close(fd) == 0,
            "1.blk");
    put(i, "blocks.db", 18);
    put(i, "msgs/4294967295.idx", 0);
}

static void list_stream(unsigned i)
{
    list(i, "", true);
    list(i, "msgs", true);
    list(i, "obs", true);
}

static void stop_stream(unsigned i)
{
    put(i, "msgs/index.db", 66);
    list_stream(i);
}

static void start_stream(unsigned i)
{
    static const char *const names[] = {"meta.inf", "meta.sum", "blocks.db", "msgs/index.db", "msgs/1.blk"};
    list_stream(i);
    for (size_t k = 0; k < sizeof names / sizeof names[0]; k++)
        get(i, names[k]);
}

static void delete_stream(unsigned i)
{
    require(files_remove_tree(disk_posix(), path_of(i, "")) == STORE_OK, "remove");
}

static const char *const consumer_files[] = {"obs/C/o.dat", "obs/C/o.log", "obs/C/meta.sum",
                                             "obs/C/meta.inf"};

static void create_consumer(unsigned i)
{
    make_dir(i, "obs/C");
    for (size_t k = 0; k < sizeof consumer_files / sizeof consumer_files[0]; k++)
        put(i, consumer_files[k], 100);
}

static void start_consumer(unsigned i)
{
    list(i, "obs/C", true);
    for (size_t k = 0; k < sizeof consumer_files / sizeof consumer_files[0]; k++)
        get(i, consumer_files[k]);
}

static void replace_durably(unsigned i)
{
    put(i, "meta.tmp", 100);
    sync_path(i, "meta.tmp");
    require(rename(path_of(i, "meta.tmp"), path_of(i, "meta.inf")) == 0, "rename");
    sync_path(i, "");
}

/* ---- ciphers and compressors ---- */

static EVP_CIPHER_CTX *cipher;
static uint8_t *cache;
static z_stream deflater;

static void read_window(unsigned i)
{
    int len;
    const int fd = open("0/large", O_RDONLY);
    require(fd >= 0 && pread(fd, scratch, WINDOW, (off_t)(i % (MIB / WINDOW)) * WINDOW) == WINDOW &&
                close(fd) == 0,
            "large");
    require(EVP_EncryptUpdate(cipher, cache + (size_t)i * WINDOW, &len, scratch, WINDOW) == 1, "AES");
}

static void encode_s2(unsigned)
{
    static struct s2_table table;
    require(s2_block_encode(&table, slice_make(text, MIB), true, scratch) > 0, "S2");
}

static void deflate_burst(unsigned i)
{
    deflateReset(&deflater);
    deflater.next_in = text + (size_t)i * 2 * WINDOW % MIB;
    deflater.avail_in = 2 * WINDOW;
    deflater.next_out = scratch;
    deflater.avail_out = sizeof scratch;
    require(deflate(&deflater, Z_SYNC_FLUSH) == Z_OK, "deflate");
}

/* Fills `text` with JSON that compresses as that of wide.py does. */
static void make_text(void)
{
    static const char *const states[] = {"open", "packed", "shipped"};
    uint64_t dice = 1;
    for (size_t at = 0; at < sizeof text;) {
        dice = dice * 6364136223846793005u + 1442695040888963407u;
        const unsigned order = (unsigned)(dice >> 32);
        at += (size_t)snprintf((char *)text + at, sizeof text - at,
                               "{\"order\": %u, \"customer\": \"customer-%u\", \"status\": \"%s\", "
                               "\"total\": %u.%u}, ",
                               order, order % 4999, states[order % 3], order % 97, order % 89);
    }
}

/* ---- sockets, whose client is another thread ---- */

enum { CONNECTIONS = 500, ROUND_TRIPS = 2000, SENT_MIB = 30, REQUEST = 64 };

static struct sockaddr_in address = {.sin_family = AF_INET};
static int listener, accepted;

static int dial(void)
{
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    require(fd >= 0 && connect(fd, (const struct sockaddr *)&address, sizeof address) == 0, "connect");
    return fd;
}

static void ask(int fd, unsigned count)
{
    uint8_t bytes[REQUEST] = {};
    for (unsigned i = 0; i < count; i++)
        require(write(fd, bytes, REQUEST) == REQUEST && read(fd, bytes, REQUEST) == REQUEST, "request");
}

static void *run_client(void *)
{
    static uint8_t received[MIB];
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        const int fd = dial();
        ask(fd, 2);
        close(fd);
    }
    const int fd = dial();
    ask(fd, ROUND_TRIPS);
    while (read(fd, received, sizeof received) > 0) {
    }
    close(fd);
    return NULL;
}

static void reply(unsigned)
{
    require(read(accepted, scratch, REQUEST) == REQUEST && write(accepted, text, REQUEST) == REQUEST,
            "reply");
}

static void serve_connection(unsigned i)
{
    require((accepted = accept(listener, NULL, NULL)) >= 0, "accept");
    reply(i);
    reply(i);
    require(read(accepted, scratch, REQUEST) == 0 && close(accepted) == 0, "close");
}

static void send_file(unsigned)
{
    const int fd = open("0/large", O_RDONLY);
    require(fd >= 0 && read(fd, scratch, MIB) == MIB && close(fd) == 0, "large");
    require(write(accepted, scratch, MIB) == MIB, "send");
}

static void send_page(unsigned i)
{
    uint8_t *page = cache + (size_t)i * MIB;
    memcpy(page, text, MIB);
    require(write(accepted, page, MIB) == MIB, "send");
}

static void measure_sockets(void)
{
    pthread_t client;
    socklen_t len = sizeof address;
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    listener = socket(AF_INET, SOCK_STREAM, 0);
    require(listener >= 0 && bind(listener, (const struct sockaddr *)&address, len) == 0 &&
                listen(listener, 1) == 0 && getsockname(listener, (struct sockaddr *)&address, &len) == 0,
            "listen");
    require(pthread_create(&client, NULL, run_client, NULL) == 0, "pthread_create");
    measure("A connection with two requests", serve_connection, CONNECTIONS, 1);
    require((accepted = accept(listener, NULL, NULL)) >= 0, "accept");
    measure("One end of a round trip", reply, ROUND_TRIPS, 1);
    measure("Reading and sending a MiB", send_file, SENT_MIB, 1);
    uint8_t *windows = cache; /* It is freed later, so that the page gets fresh memory too. */
    cache = must_malloc((size_t)SENT_MIB * MIB);
    measure("Sending a consumer's metrics from fresh memory", send_page, SENT_MIB,
            (double)MIB / (double)PAGE_OF_CONSUMER);
    close(accepted);
    close(listener);
    pthread_join(client, NULL);
    free(windows);
    free(cache);
}

int main(void)
{
    char top[DISK_PATH_MAX];
    const char *tmp = getenv("TMPDIR");
    snprintf(top, sizeof top, "%s/midge-bare-XXXXXX", tmp != NULL ? tmp : "/tmp");
    require(mkdtemp(top) != NULL && chdir(top) == 0, top);
    make_text();
    puts("| Bare operation | Processor µs |\n| --- | ---: |");
    measure("Creating a stream", create_stream, FILES, 1);
    measure("A first publish", publish_first, FILES, 1);
    measure("A stream at a stop", stop_stream, FILES, 1);
    measure("Listing a stream's files", list_stream, FILES, 1);
    measure("A stream at a start", start_stream, FILES, 1);
    measure("Deleting a stream", delete_stream, FILES, 1);
    for (unsigned i = 0; i < FILES; i++)
        create_stream(i);
    measure("Creating a consumer", create_consumer, FILES, 1);
    measure("A consumer at a start", start_consumer, FILES, 1);
    measure("Replacing a file durably", replace_durably, GROUPS, 1);

    put(0, "large", MIB);
    cache = must_malloc((size_t)FILES * WINDOW);
    cipher = EVP_CIPHER_CTX_new();
    require(cipher != NULL && EVP_EncryptInit(cipher, EVP_aes_256_ctr(), text, text) == 1, "AES");
    measure("Reading and decrypting a window into fresh memory", read_window, FILES, 1);
    EVP_CIPHER_CTX_free(cipher);
    measure("S2 for a message", encode_s2, 10, (double)MIB / (double)MESSAGE);
    require(deflateInit2(&deflater, Z_BEST_SPEED, Z_DEFLATED, -15, 8, Z_DEFAULT_STRATEGY) == Z_OK, "deflate");
    measure("zlib for a message", deflate_burst, 100, 2 * (double)WINDOW / (double)MESSAGE);
    deflateEnd(&deflater);
    measure_sockets();
    return chdir("/") != 0 || files_remove_tree(disk_posix(), top) != STORE_OK;
}
