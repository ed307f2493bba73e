/* Packet files: link, IP and TCP headers, and the reassembly of each direction of a connection.
 *
 * The input is a link type (one byte, an index into `link_types`) and frames, each after a byte of length.
 * The harness writes the pcap file around them, because libpcap is not the code under test. Reassembly must
 * never give out more bytes than the frames held, nor a segment whose data lies outside its frame. */
#include "fuzz.h"
#include "server/commands/decode/packets.h"
#include "server/commands/decode/segment.h"

#include <pcap/pcap.h>

static const int link_types[] = {DLT_EN10MB, DLT_RAW,  DLT_NULL,      DLT_LOOP,
                                 DLT_IPV4,   DLT_IPV6, DLT_LINUX_SLL, DLT_LINUX_SLL2};

static void check_frame(int link_type, slice frame)
{
    struct segment s;
    uint8_t *copy = malloc(frame.len + (frame.len == 0)); /* so that the sanitizer knows its end */
    fuzz_check(copy != NULL);
    memcpy(copy, slice_ptr(frame), frame.len);
    if (segment_read(link_type, slice_make(copy, frame.len), &s) && s.data.len > 0)
        fuzz_check(s.data.ptr > copy && s.data.ptr + s.data.len <= copy + frame.len);
    free(copy);
}

static void write_file(FILE *file, int link_type, slice frames)
{
    const struct pcap_file_header header = {.magic = 0xa1b2c3d4,
                                            .version_major = PCAP_VERSION_MAJOR,
                                            .version_minor = PCAP_VERSION_MINOR,
                                            .snaplen = UINT16_MAX,
                                            .linktype = (uint32_t)link_type};
    fwrite(&header, sizeof header, 1, file);
    for (uint32_t second = 1; frames.len > 0; second++) {
        slice frame = slice_first(slice_from(frames, 1), frames.ptr[0]);
        const uint32_t record[] = {second, 0, (uint32_t)frame.len, (uint32_t)frame.len};
        fwrite(record, sizeof record, 1, file);
        fwrite(slice_ptr(frame), 1, frame.len, file);
        check_frame(link_type, frame);
        frames = slice_from(frames, 1 + frame.len);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    char *bytes = NULL;
    size_t len = 0, total = 0;
    FILE *file = open_memstream(&bytes, &len);
    fuzz_check(file != NULL);
    write_file(file, link_types[data[0] % (sizeof link_types / sizeof link_types[0])],
               slice_make(data + 1, size - 1));
    fuzz_check(fclose(file) == 0 && (file = fmemopen(bytes, len, "rb")) != NULL);

    const char *problem = NULL;
    struct chunk chunk;
    struct packets *packets = packets_open(file, data[0] & 0x80 ? 4222 : 0, &problem);
    fuzz_check(packets != NULL);
    enum source_rc rc;
    while ((rc = packets_next(packets, &chunk, &problem)) == SOURCE_CHUNK) {
        /* The bytes must be readable, and must come from the file. */
        fuzz_check(chunk.bytes.len == 0 || memmem(data, size, chunk.bytes.ptr, chunk.bytes.len) != NULL);
        total += chunk.bytes.len;
    }
    fuzz_check(rc == SOURCE_END && total < size);
    packets_close(packets);
    free(bytes);
    return 0;
}
