# Builds the examples against an installed libmidge: PKG_CONFIG_PATH=PREFIX/lib/pkgconfig make
# The run path lets them find the library under any prefix.
CPPFLAGS += $(shell pkg-config --cflags midge)
override CXXFLAGS += -std=c++23
LDLIBS += $(shell pkg-config --libs midge) -Wl,-rpath,$(shell pkg-config --variable=libdir midge)

all: notes fixture

clean:
	rm -f notes fixture

.PHONY: all clean
