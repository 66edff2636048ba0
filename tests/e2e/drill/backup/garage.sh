# shellcheck shell=sh
# garage.sh ADDRESS : serves the bucket `backups` on port 3900, with the keys in restic's variables
set -eu
export GARAGE_CONFIG_FILE="$PWD/garage.toml" RUST_LOG=error
cat >garage.toml <<END
metadata_dir = "$PWD/garage/metadata"
data_dir = "$PWD/garage/data"
replication_factor = 1
rpc_bind_addr = "$1:3901"
rpc_public_addr = "$1:3901"
rpc_secret = "$AWS_SECRET_ACCESS_KEY"

[s3_api]
s3_region = "us-east-1"
api_bind_addr = "$1:3900"
END

garage server &
until garage status 2>/dev/null; do kill -0 $!; sleep 0.5; done
garage layout assign --zone test --capacity 1G "$(garage node id --quiet | cut -d @ -f 1)"
garage layout apply --version 1
garage bucket create backups
garage key import --yes "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
garage bucket allow --read --write backups --key "$AWS_ACCESS_KEY_ID"
echo 'the bucket is ready' >&2
wait
