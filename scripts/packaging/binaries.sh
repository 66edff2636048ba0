# shellcheck shell=bash
# Builds mqctl for every platform from an x86-64 Linux host.

# Uses the Rust toolchain on PATH if it has the target (`rustup target add`), and otherwise one from conda-forge.
select_rust() { # RUST_TARGET
  local version=1.94.0 rust
  [ ! -d "$(rustc --print target-libdir --target "$1")" ] || return 0
  rust=$(tool rust from_conda "rust=$version" rust-std-{{x86_64,aarch64}-unknown-linux-gnu,{x86_64,aarch64}-apple-darwin,x86_64-pc-windows-msvc}"=$version")
  PATH=$rust/bin:$PATH
}

# Debian's cross compiler supplies the static C library and calls Rust's LLD. The wrapper must be named `gcc`, because rustc infers the
# linker flavor from the name.
build_for_linux_arm64() { # RUST_TARGET
  local major gcc lld
  major=$(gcc -dumpversion)
  gcc=$(tool gcc-arm64 unpack_packages "gcc-$major-aarch64-linux-gnu" "libgcc-$major-dev-arm64-cross" libc6-dev-arm64-cross)
  lld=$(rustc --print target-libdir)/../bin/gcc-ld
  printf '#!/bin/bash\nexec %q -fno-use-linker-plugin -fuse-ld=lld -B%q "$@"\n' "$gcc/usr/bin/aarch64-linux-gnu-gcc-$major" "$lld" >"$gcc/gcc"
  chmod +x "$gcc/gcc"
  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=$gcc/gcc scripts/static-binary "$1"
}

empty_library() { # SDK STUB PATH_ON_MACOS
  printf -- '--- !tapi-tbd\ntbd-version: 4\ntargets: [ x86_64-macos, arm64-macos ]\ninstall-name: %s\n...\n' "$3" |
    install -D -m 644 /dev/stdin "$1/$2"
}

# Apple's SDK is only available on macOS, but the linker just needs libSystem's symbol list, which Zig ships.
# Dependencies link three more libraries that mqctl never calls, so those get empty stubs. A call would fail to link.
macos_sdk() { # DIR PACKAGE
  local name foundation=System/Library/Frameworks/Foundation.framework
  from_conda "$1/zig" "$2"
  for name in System c m; do install -D "$1/zig/lib/zig/libc/darwin/libSystem.tbd" "$1/usr/lib/lib$name.tbd"; done
  rm -r "$1/zig"
  empty_library "$1" usr/lib/libiconv.tbd /usr/lib/libiconv.2.dylib
  empty_library "$1" usr/lib/libobjc.tbd /usr/lib/libobjc.A.dylib
  empty_library "$1" "$foundation/Foundation.tbd" "/$foundation/Versions/C/Foundation"
}

build_for_macos() { # RUST_TARGET
  local sdk flags=(-Clinker=rust-lld -Clink-arg=-dead_strip_dylibs "--remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}/registry/src=")
  sdk=$(tool macos-sdk macos_sdk zig_impl_linux-64=0.15.2)
  SDKROOT=$sdk MACOSX_DEPLOYMENT_TARGET=11.0 CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}") \
    cargo build --locked --quiet --release --package mqctl --target "$1"
  echo "$CARGO_TARGET_DIR/$1/release/mqctl"
}

build() { # RUST_TARGET : prints the path of the binary
  local cross=$WORK/cargo
  case $1 in
    x86_64-unknown-linux-gnu) scripts/static-binary ;; # the same call as in tests/binary
    aarch64-unknown-linux-gnu) CARGO_TARGET_DIR=$cross build_for_linux_arm64 "$1" ;;
    *-apple-darwin) CARGO_TARGET_DIR=$cross build_for_macos "$1" ;;
  esac
}
