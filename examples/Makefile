# make: the examples against an installed midge-codec. Where it is not found:
#     make PKG_CONFIG_PATH=/usr/local/lib/pkgconfig
PKG_CONFIG ?= pkg-config
CFLAGS ?= -O2 -Wall -Wextra
programs = subjects publish js_publish mqtt_print mqtt_subscribe firewall rewrite

all: $(programs)

%: %.c dial.h
	$(CC) -std=c23 -D_DEFAULT_SOURCE $(CFLAGS) -o $@ $< $(LDFLAGS) `$(PKG_CONFIG) --cflags --libs midge-codec` \
	    -Wl,-rpath,`$(PKG_CONFIG) --variable=libdir midge-codec`

clean:
	rm -f $(programs)

.PHONY: all clean
