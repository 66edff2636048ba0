# shellcheck shell=bash
# Packages the binaries in DIST. All formats for a platform contain the same files, which `stage_files` collects in STAGE/PLATFORM.

SUMMARY='Install, upgrade, diagnose and recover RabbitMQ'
DESCRIPTION='mqctl runs RabbitMQ clusters on Kubernetes through helm and kubectl.'

go_architecture() { # PLATFORM : the name that Debian and krew use
  case $1 in *-x86_64) echo amd64 ;; *) echo arm64 ;; esac
}

reproducible_tar() { tar --create --sort=name --mtime="@$SOURCE_DATE_EPOCH" --owner=0 --group=0 --numeric-owner "$@"; }

stage_files() { # PLATFORM RUST_TARGET : laid out like /usr/local
  local share=$STAGE/$1/share mqctl=$DIST/mqctl-linux-x86_64
  install -D "$DIST/mqctl-$1" "$STAGE/$1/bin/mqctl"
  install -D -m 644 -t "$share/doc/mqctl" README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT
  python3 scripts/packaging/dependencies.py "$2" "$share/doc/mqctl"
  cp "$share/doc/mqctl/mqctl.cdx.json" "$DIST/mqctl-$1.cdx.json"
  mkdir -p "$share"/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
  "$mqctl" completions bash >"$share/bash-completion/completions/mqctl"
  "$mqctl" completions zsh >"$share/zsh/site-functions/_mqctl"
  "$mqctl" completions fish >"$share/fish/vendor_completions.d/mqctl.fish"
  "$mqctl" man --quiet "$share/man/man1" >/dev/null
}

# There is no `kubectl-mq` symlink, because krew rejects archives that contain links.
make_archive() { # PLATFORM
  reproducible_tar -C "$STAGE" --transform "s/^$1/mqctl-$VERSION/" "$1" | gzip -9n >"$DIST/mqctl-$1.tar.gz"
}

make_debian_package() { # PLATFORM
  local root=$STAGE/$1.deb
  mkdir -p "$root/DEBIAN"
  cp -r "$STAGE/$1" "$root/usr"
  ln -s mqctl "$root/usr/bin/kubectl-mq"
  mv "$root"/usr/share/zsh/{site-functions,vendor-completions}
  gzip -9n "$root"/usr/share/man/man1/*
  cat LICENSE-MIT LICENSE-APACHE >"$root/usr/share/doc/mqctl/copyright"
  (cd "$root" && find usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
  # Many users don't install helm and kubectl through dpkg, so the package can't depend on them.
  cat >"$root/DEBIAN/control" <<CONTROL
Package: mqctl
Version: ${VERSION/-/\~}
Architecture: $(go_architecture "$1")
Maintainer: $(git log -1 --format='%cn <%ce>')
Installed-Size: $(find "$root/usr" -type f -printf '%s\n' | awk '{bytes += $1} END {print int(bytes / 1024)}')
Suggests: helm, kubectl
Section: admin
Priority: optional
Description: $SUMMARY
 $DESCRIPTION
CONTROL
  dpkg-deb --root-owner-group -Zxz --build "$root" "$DIST/mqctl-$1.deb" >/dev/null
}

# krew links `bin` as kubectl-mq, and mqctl then calls itself `kubectl mq`.
make_krew_manifest() { # PLATFORM...
  local platform
  cat <<YAML
apiVersion: krew.googlecontainertools.github.com/v1alpha2
kind: Plugin
metadata:
  name: mq
spec:
  version: v$VERSION
  homepage: ${URL%/}
  shortDescription: $SUMMARY
  description: $DESCRIPTION
  caveats: This plugin needs helm (3.13 or later, except 4.0.0) on PATH.
  platforms:
YAML
  for platform; do
    cat <<YAML
    - selector:
        matchLabels: {os: ${platform%-*}, arch: $(go_architecture "$platform")}
      uri: ${URL%/}/mqctl-$platform.tar.gz
      sha256: $(sha256sum <"$DIST/mqctl-$platform.tar.gz" | cut -d' ' -f1)
      bin: mqctl
      files:
        - {from: mqctl-$VERSION/bin/mqctl, to: .}
        - {from: mqctl-$VERSION/share/doc/mqctl/LICENSE-*, to: .}
YAML
  done
}

# The image has no entrypoint, because GitLab passes its script to a shell. It runs as root, which GitHub needs for the checkout.
# Setting HOME to /tmp lets any other user run it too.
describe_image() {
  jq -n --arg version "$VERSION" --arg revision "$(git rev-parse HEAD)" --arg description "$DESCRIPTION" '[{
    names: ["mqctl:\($version)"], layers: ["debian.tar", "tools.tar", "mqctl.tar"],
    config: {
      Cmd: ["bash"], Env: ["PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/tmp", "LANG=C.UTF-8"],
      Labels: ({title: "mqctl", $version, $revision, $description} | with_entries(.key |= "org.opencontainers.image." + .))
    }}]'
}

# conda leaves a package's licenses in its cache instead of installing them.
with_licenses() { # DIR PACKAGE
  from_conda "$@"
  cp -r "$(jq -r .extracted_package_dir "$1"/conda-meta/*.json)/info/licenses" "$1/licenses"
}

# The image ships the same helm and kubectl that the tests use.
make_image() { # PLATFORM
  local image=$STAGE/image debian restic
  # Fetch current Debian packages for each commit. GitHub Actions needs libstdc++.
  debian=$(tool image-root debian_root "$SOURCE_DATE_EPOCH" ca-certificates curl jq libstdc++6)
  mkdir -p "$image"/{tools,mqctl}/usr
  ln "$debian/root.tar" "$image/debian.tar"
  install_helm_and_kubectl "$image/tools/usr/local/bin"
  install -D -m 644 LICENSE-APACHE "$image/tools/usr/local/share/doc/helm/LICENSE"
  install -D -m 644 LICENSE-APACHE "$image/tools/usr/local/share/doc/kubectl/LICENSE"
  restic=$(tool restic with_licenses restic=0.18.1)
  install "$restic/bin/restic" "$image/tools/usr/local/bin"
  cp -r "$restic/licenses" "$image/tools/usr/local/share/doc/restic"
  cp -r "$STAGE/$1" "$image/mqctl/usr/local"
  ln -s mqctl "$image/mqctl/usr/local/bin/kubectl-mq"
  reproducible_tar -C "$image/tools" usr >"$image/tools.tar"
  reproducible_tar -C "$image/mqctl" usr >"$image/mqctl.tar"
  describe_image >"$image/image.json"
  python3 tests/cluster/image/docker-archive.py "$image/image.json" "$image/image.tar"
  make_image_sbom "$image/image.tar" >"$DIST/mqctl-$1.image.cdx.json"
  gzip -n <"$image/image.tar" >"$DIST/mqctl-$1.image.tar.gz"
  rm -r "$image"
}

# Syft finds Debian's packages and the Go modules of helm and kubectl, and reads the crates from the SBOM in the image.
make_image_sbom() { # IMAGE
  local syft
  syft=$(tool syft from_conda syft=1.44.0)
  SYFT_CHECK_FOR_APP_UPDATE=false SYFT_FILE_METADATA_SELECTION=none "$syft/bin/syft" scan "docker-archive:$1" --quiet \
    --source-name mqctl-image --source-version "$VERSION" --select-catalogers +sbom-cataloger --output cyclonedx-json |
    jq 'del(.serialNumber) | .metadata.timestamp = (env.SOURCE_DATE_EPOCH | tonumber | todate)'
}
