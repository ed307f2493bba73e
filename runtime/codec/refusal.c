/* refusal.c: the texts for enum codec_refusal. They have their own file, so that only programs that use them
 * link them. */
#include <midge/refusal.h>

const char *codec_refusal_text(enum codec_refusal refusal)
{
    switch (refusal) {
    case CODEC_ACCEPTED:
        return "no error";
    case CODEC_REFUSED_NO_ROOM:
        return "the output has no room for the message";
    case CODEC_REFUSED_KIND:
        return "the kind, type, verb or opcode is unknown, or not allowed here, or disagrees with another "
               "member";
    case CODEC_REFUSED_VERSION:
        return "the protocol has no such version; MQTT has 4 and 5";
    case CODEC_REFUSED_TOO_LONG:
        return "a length or count is larger than the protocol can express";
    case CODEC_REFUSED_PAYLOAD_SIZE:
        return "the size is not the length of the payload";
    case CODEC_REFUSED_HEADER_SIZE:
        return "the header size is larger than the total size, or the verb has no headers";
    case CODEC_REFUSED_SUBJECT:
        return "the subject is empty or has white space, an empty token or a token after '>'";
    case CODEC_REFUSED_REPLY:
        return "the reply subject has white space, an empty token or a token after '>'";
    case CODEC_REFUSED_SID:
        return "the subscription id is empty or has white space";
    case CODEC_REFUSED_QUEUE:
        return "the queue name has white space";
    case CODEC_REFUSED_ACCOUNT:
        return "the account or origin is missing, has white space, or has no place in this line";
    case CODEC_REFUSED_NUMBER:
        return "a maximum, weight, status, code or other number is out of range";
    case CODEC_REFUSED_TEXT:
        return "a text is empty, or has a line break or other bytes that would be read back as something "
               "else";
    case CODEC_REFUSED_JSON:
        return "the text is not JSON, or not a JSON object where one is needed";
    case CODEC_REFUSED_HEADER_NAME:
        return "a header name is empty or has a byte that no name may have";
    case CODEC_REFUSED_HEADER_VALUE:
        return "a header value has a line break, begins or ends with a blank, or does not suit its name";
    case CODEC_REFUSED_HEADER_BLOCK:
        return "the header block is malformed";
    case CODEC_REFUSED_FLAGS:
        return "the protocol forbids this combination of flags and fields";
    case CODEC_REFUSED_STRING:
        return "a string is not UTF-8, or an MQTT string has a NUL";
    case CODEC_REFUSED_TOPIC:
        return "the topic is empty or has a wildcard";
    case CODEC_REFUSED_FILTER:
        return "the topic filter is empty or malformed, or has options that are not allowed";
    case CODEC_REFUSED_QOS:
        return "the QoS is larger than 2";
    case CODEC_REFUSED_PACKET_ID:
        return "the packet id is 0";
    case CODEC_REFUSED_PROPERTY:
        return "a property is unknown, malformed, out of range, repeated or not allowed in this packet";
    case CODEC_REFUSED_EMPTY_LIST:
        return "the packet needs at least one filter or reason code";
    case CODEC_REFUSED_NO_TOPIC:
        return "no valid MQTT topic or filter leads to this subject";
    case CODEC_REFUSED_NO_PAYLOAD:
        return "the message lacks its payload, which was skipped or has not arrived";
    case CODEC_REFUSED_REASON_CODE:
        return "the packet cannot have this reason code in this version of MQTT";
    case CODEC_REFUSED_PARTIAL_EDIT:
        return "members disagree: empty the field of a cleared has_ flag";
    }
    return "unknown error";
}
