#!/usr/bin/env bash
# certs.sh FOLDER [few]: the certificates of the tests, made once by openssl. Keys are never in git. `few` makes the first
# three alone.
#
#   ca.pem                       the authority that servers and clients trust
#   server.pem, server-key.pem   localhost and 127.0.0.1
#   peer.pem                     the same for servers that call each other: it is a client, too
#   named.pem, addressed.pem     like peer, but only for localhost, and only for 127.0.0.1
#   client.pem                   CN=client, no alternative names
#   email.pem, dns.pem, uri.pem  one alternative name each: derek@example.com, app.example.com, spiffe://example.com/app
#   dn.pem                       subject O=Acme, OU=Ops, CN=bob
#   other-ca.pem, other.pem      an authority that nobody trusts, and a client of it
#   parts.pem                    a subject with every type that Go's text of it has, and with domain components
#   web.pem, web-rsa.pem         servers too: *.example.com, by an EC and by an RSA key
#   middle-ca.pem, below.pem     an authority below ca, and a client of it
#   old-middle-ca.pem            middle-ca as it was before a renewal: expired
#   chain.pem                    below, followed by middle-ca
#   signer.pem, signed.pem       a certificate with keyCertSign but without basic constraints, and a client of it
#   narrow-ca.pem                an authority that may sign only DNS names and addresses in example.com
#   dotted.pem                   its client CN=jane.doe, with a permitted address and no DNS names
#   outside.pem, stranger.pem    its clients with a DNS name in other.org; like dotted, with an address there
#   false-ca.pem, false.pem      an authority with the name of ca and a key of its own, and a client of it
#   old.pem, young.pem           clients whose certificate has expired, and is not valid yet
#   any.pem, odd.pem             clients: for any purpose; for TLS clients, but with a key usage and a Netscape type of servers
#   weak.pem, sha1.pem           servers with an RSA key of 1024 bits; signed with SHA-1
#   scraps.pem                   a damaged certificate, then ca
#   NAME.pin                     lower-case hex SHA-256 of the public key (SubjectPublicKeyInfo) of NAME.pem
set -euo pipefail
[ $# -eq 1 ] || [ "${2:-}" = few ] || { echo "usage: certs.sh FOLDER [few]" >&2; exit 2; }
out=$(realpath -m "$1")
version="$(cksum <"$0") ${2:-}" # folders of another version of this script are made anew
[ "$(cat "$out/done" 2>/dev/null)" != "$version" ] || exit 0
mkdir -p "$(dirname "$out")"
work=$(mktemp -d "$out.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

authority() { # NAME COMMON-NAME
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=$2" \
        -keyout "$1-key.pem" -out "$1.pem" 2>/dev/null
}

certificate() { # NAME AUTHORITY SUBJECT USAGE ALTERNATIVE-NAMES [KEY [EXTENSIONS [OPTION...]]]
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256)
    [ -z "${6:-}" ] || key=(-newkey "$6")
    openssl req "${key[@]}" -nodes -subj "$3" -keyout "$1-key.pem" \
        -out "$1.csr" 2>/dev/null
    {
        echo "basicConstraints=CA:FALSE"
        echo "extendedKeyUsage=$4"
        [ -z "$5" ] || echo "subjectAltName=$5"
        [ -z "${7:-}" ] || printf '%b\n' "$7"
    } >"$1.ext"
    openssl x509 -req -in "$1.csr" -CA "$2.pem" -CAkey "$2-key.pem" -CAcreateserial -days 3650 \
        -extfile "$1.ext" -out "$1.pem" "${@:8}" 2>/dev/null
    openssl x509 -in "$1.pem" -noout -pubkey | openssl pkey -pubin -outform DER | sha256sum | cut -c1-64 | tr -d '\n' >"$1.pin"
}

# openssl x509 knows no dates: openssl ca does.
dated() { # NAME NOT-BEFORE NOT-AFTER
    certificate "$1" ca "/CN=$1" clientAuth ""
    : >index
    printf '[ca]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=any\n[any]\ncommonName=supplied\n' >ca.conf
    openssl ca -batch -config ca.conf -name ca -rand_serial -cert ca.pem -keyfile ca-key.pem -in "$1.csr" \
        -startdate "$2" -enddate "$3" -extfile "$1.ext" -notext -out "$1.pem" 2>/dev/null
}

authority ca "midge test authority"
certificate server ca "/CN=localhost" serverAuth "DNS:localhost,IP:127.0.0.1"
certificate peer ca "/CN=localhost" serverAuth,clientAuth "DNS:localhost,IP:127.0.0.1"
certificate client ca "/CN=client" clientAuth ""

make_others() {
    authority other-ca "another authority"
    certificate named ca "/CN=named" serverAuth,clientAuth "DNS:localhost"
    certificate addressed ca "/CN=addressed" serverAuth,clientAuth "IP:127.0.0.1"
    certificate email ca "/CN=email" clientAuth "email:derek@example.com"
    certificate dns ca "/CN=dns" clientAuth "DNS:app.example.com"
    certificate uri ca "/CN=uri" clientAuth "URI:spiffe://example.com/app"
    certificate dn ca "/O=Acme/OU=Ops/CN=bob" clientAuth ""
    certificate parts ca "/C=US/ST=CA/L=LA/street=Main/postalCode=9/O=Acme/OU=Ops/CN=eve/serialNumber=7/DC=b/DC=a" clientAuth ""
    certificate web ca "/CN=web" serverAuth "DNS:*.example.com"
    certificate web-rsa ca "/CN=web-rsa" serverAuth "DNS:*.example.com,DNS:localhost" rsa:2048
    certificate other other-ca "/CN=client" clientAuth ""

    dated old 20200101000000Z 20200201000000Z
    dated young 20900101000000Z 20950101000000Z

    certificate middle-ca ca "/CN=the middle" clientAuth ""
    printf 'basicConstraints=CA:TRUE\n' >middle-ca.ext
    openssl x509 -req -in middle-ca.csr -CA ca.pem -CAkey ca-key.pem -CAcreateserial -days 3650 \
        -extfile middle-ca.ext -out middle-ca.pem 2>/dev/null
    certificate below middle-ca "/CN=below" clientAuth ""
    openssl ca -batch -config ca.conf -name ca -rand_serial -cert ca.pem -keyfile ca-key.pem -in middle-ca.csr \
        -startdate 20200101000000Z -enddate 20200201000000Z -extfile middle-ca.ext -notext -out old-middle-ca.pem 2>/dev/null
    cat below.pem middle-ca.pem >chain.pem
    cp below-key.pem chain-key.pem
    certificate signer ca "/CN=signer" clientAuth ""
    printf 'keyUsage=digitalSignature,keyCertSign\n' >signer.ext
    openssl x509 -req -in signer.csr -signkey signer-key.pem -days 3650 -extfile signer.ext -out signer.pem 2>/dev/null
    certificate signed signer "/CN=signed" clientAuth ""
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj "/CN=narrow" \
        -addext 'nameConstraints=critical,permitted;DNS:example.com,permitted;email:example.com' \
        -keyout narrow-ca-key.pem -out narrow-ca.pem 2>/dev/null
    certificate dotted narrow-ca "/CN=jane.doe" clientAuth "email:jane@example.com"
    certificate outside narrow-ca "/CN=outside" clientAuth "DNS:other.org"
    certificate stranger narrow-ca "/CN=jane.doe" clientAuth "email:jane@other.org"
    authority false-ca "midge test authority"
    certificate false false-ca "/CN=client" clientAuth ""
    certificate any ca "/CN=any" anyExtendedKeyUsage ""
    certificate odd ca "/CN=odd" clientAuth "" "" 'keyUsage=keyEncipherment\nnsCertType=server'
    certificate weak ca "/CN=weak" serverAuth DNS:localhost rsa:1024
    certificate sha1 ca "/CN=sha1" serverAuth DNS:localhost "" "" -sha1
    {
        printf -- '-----BEGIN CERTIFICATE-----\nMIIBdamaged\n-----END CERTIFICATE-----\n'
        cat ca.pem
    } >scraps.pem
}
[ "${2:-}" = few ] || make_others
rm -f ./*.csr ./*.ext ./*.srl ./[0-9A-F]*.pem index* serial* ca.conf
echo "$version" >"done"
rm -rf "$out"
mv "$work" "$out" 2>/dev/null || [ -f "$out/done" ] # another run may have been first
