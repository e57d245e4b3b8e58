# Shared by the test scripts, which source it from the repository root.
# shellcheck shell=bash

# The release from which a cluster upgrades node by node.
# shellcheck disable=SC2034 # for the scripts that source this file
previous_commit=$(awk 'END { print $2 }' scripts/releases.txt)

# Everything the scripts download or build goes here. They change nothing else on the machine.
cache=${XDG_CACHE_HOME:-${HOME:-/tmp}/.cache}
tools=$cache/sextant-tools
export SEXTANT_PEERS=${SEXTANT_PEERS:-$cache/sextant-peers}

# With the same flags everywhere, all steps share compiled packages.
GOFLAGS=$(scripts/go.sh env GOFLAGS)
CGO_ENABLED=$(scripts/go.sh env CGO_ENABLED)
export GOFLAGS CGO_ENABLED

have() { command -v "$1" >/dev/null 2>&1; }

# needs_program PROGRAM PURPOSE fails with a message if the program is missing.
needs_program() { have "$1" || { echo "$1 is needed to install $2" >&2; return 1; }; }

# conda_install DIR PACKAGE=VERSION...
conda_install() {
  needs_program micromamba "$2" || return 1
  echo "== installing $2 from conda-forge"
  timeout 300 micromamba create -y -q -p "$1" --override-channels -c conda-forge "${@:2}" >/dev/null || { rm -rf "$1"; return 1; }
}

# conda_tool PACKAGE=VERSION puts the programs of a conda-forge package on PATH.
conda_tool() {
  local dir=$tools/${1/=/-}
  [ -d "$dir/bin" ] || conda_install "$dir" "$1" || return 1
  PATH=$dir/bin:$PATH
}

# install_renderers provides the programs that read the Helm chart and the Compose file.
install_renderers() { conda_tool kubernetes-helm=4.2.0 && conda_tool docker-compose=5.5.1; }

# install_object_store provides the S3-compatible server of the backup tests.
install_object_store() { conda_tool minio-server=2025.01.20; }

# go_tool PACKAGE VERSION [conda] puts that version of a Go program on PATH. With "conda", it
# prefers the prebuilt package of the same name.
go_tool() {
  local name=${1##*/}
  local dir=$tools/$name-${2#v}
  PATH=$dir/bin:$PATH
  [ ! -x "$dir/bin/$name" ] || return 0
  if [ "${3:-}" = conda ] && have micromamba && conda_install "$dir" "$name=${2#v}"; then return 0; fi
  echo "== building $name $2"
  GOTOOLCHAIN=$(go env GOVERSION) GOBIN=$dir/bin go install "$1@$2"
}

# debian_tool PACKAGE PROGRAM... puts the programs on PATH if any is missing. It unpacks the package
# and its missing dependencies into the cache, which needs no root and starts no service.
debian_tool() {
  local package=$1 dir=$tools/$1 program missing=
  shift
  for program; do have "$program" || missing=yes; done
  [ -n "$missing" ] || return 0
  PATH=$dir/bin:$PATH
  [ ! -d "$dir/bin" ] || return 0
  needs_program apt-get "$package" || return 1
  echo "== unpacking $package"
  rm -rf "$dir"
  mkdir -p "$dir"/apt/{lists,archives}/partial "$dir/wrappers"
  printf '#clear APT::Update::Post-Invoke;\n#clear APT::Update::Post-Invoke-Success;\n' >"$dir/apt/no-hooks"
  local deb libs apt=(apt-get -qq -c "$dir/apt/no-hooks" -o "Dir::State::Lists=$dir/apt/lists" -o "Dir::Cache=$dir/apt"
    -o Debug::NoLocking=1 -o "APT::Sandbox::User=$(id -un)")
  "${apt[@]}" update && "${apt[@]}" install -y --download-only --reinstall --no-install-recommends "$package" >/dev/null || return 1
  for deb in "$dir"/apt/archives/*.deb; do dpkg-deb -x "$deb" "$dir/root" || return 1; done
  # redis-server is a link to this program; its own package adds only the service.
  [ "$package" != redis-tools ] || ln -s redis-check-rdb "$dir/root/usr/bin/redis-server"
  [ "$package" != haproxy ] || ln -s ../sbin/haproxy "$dir/root/usr/bin/haproxy"
  # Debian's launcher script for Chromium has absolute paths.
  [ "$package" != chromium ] || ln -sf ../lib/chromium/chromium "$dir/root/usr/bin/chromium"
  find "$dir/root" -path '*/systemd/system/*' -type l -delete # systemd-analyze warns of relocated aliases
  libs=$(find "$dir/root" -name 'lib*.so*' -printf '%h\n' | sort -u | paste -sd:)
  for program; do
    [ ! -e "$dir/root/usr/sbin/$program" ] || { mkdir -p "$dir/root/usr/bin" && ln -sf "../sbin/$program" "$dir/root/usr/bin/$program"; }
    printf '#!/bin/bash\nLD_LIBRARY_PATH=%q SYSTEMD_UNIT_PATH=%q exec %q "$@"\n' "$libs" \
      "$dir/root/lib/systemd/system:$dir/root/usr/lib/systemd/system:" "$dir/root/usr/bin/$program" >"$dir/wrappers/$program"
    chmod +x "$dir/wrappers/$program"
  done
  rm -rf "$dir/apt"
  mv "$dir/wrappers" "$dir/bin"
}

# npm_tool NAME@VERSION [LIBRARY@VERSION...] puts a Node.js program on PATH, and its libraries on NODE_PATH.
npm_tool() {
  local dir=$tools/${1/@/-}
  PATH=$dir/node_modules/.bin:$PATH
  export NODE_PATH=$dir/node_modules
  [ ! -d "$dir" ] || return 0
  needs_program npm "$1" || return 1
  echo "== installing $1 with npm"
  npm install --silent --prefix "$dir" --ignore-scripts --no-audit --no-fund "$@" || { rm -rf "$dir"; return 1; }
}

# RedisVL and ONNX Runtime have no build for a Python after the default, and langchain-redis and sql-redis none after the older one.
default_python=python=$(cat .python-version)
older_python=python=3.13

# python_tool PROGRAM python=VERSION PACKAGE==VERSION... puts a program on PATH that runs that Python with those packages.
python_tool() {
  local dir
  dir=$tools/$1-$(cksum <<<"${*:2}" | cut -d' ' -f1)
  PATH=$dir/wrapper:$PATH
  [ ! -d "$dir/wrapper" ] || return 0
  [ -x "$dir/bin/python3" ] || conda_install "$dir" "$2" pip || return 1
  echo "== installing $3 with pip"
  "$dir/bin/python3" -m pip install -q --root-user-action ignore "${@:3}" || return 1
  mkdir "$dir/wrapper" && ln -s ../bin/python3 "$dir/wrapper/$1"
}

# install_peers provides the servers and clients that the tests compare with.
install_peers() {
  local peer
  debian_tool redis-tools redis-server redis-cli redis-benchmark redis-check-rdb redis-check-aof ||
    { echo "The tests need redis-server and its tools on PATH." >&2; return 1; }
  for peer in redis-server=8.8.0 valkey-server=9.1.0; do
    [ -x "$SEXTANT_PEERS/$peer/bin/redis-server" ] || conda_install "$SEXTANT_PEERS/$peer" "$peer" || return 1
  done
}

# install_node_apps provides HAProxy and the Node.js applications of integration/apps.
install_node_apps() {
  debian_tool haproxy haproxy &&
    npm_tool bullmq@6.9.14 ioredis@6.2.0 socket.io@4.8.4 socket.io-client@4.8.4 @socket.io/redis-adapter@8.3.0
}

redis_py=redis==8.2.1

# install_redis_py provides redis-python, a Python that finds only redis-py, and so is quick to install.
install_redis_py() { python_tool redis-python "$default_python" $redis_py; }

# install_python_apps provides a python3 that finds the libraries of the Python applications and of the manual's examples.
install_python_apps() {
  python_tool python3 $older_python $redis_py celery==5.7.0 rq==3.1.0 dramatiq==2.2.1 pydocket==0.36.5 valkey-glide-sync==2.7.0 \
    django==6.1.4 channels-redis==4.3.0 django-cacheops==7.2 \
    redisvl==0.30.0 langchain-redis==0.2.6 langgraph==1.3.7 langgraph-checkpoint-redis==0.5.2
}

# install_arq provides arq-python, a Python of its own, because arq needs redis-py 5.
install_arq() { python_tool arq-python "$default_python" arq==0.28.0; }

# install_laravel provides laravel-php, a PHP that finds Laravel and Predis.
install_laravel() {
  local php=$tools/php-cli/root/usr laravel=$tools/php-laravel-framework/root/usr options extension
  debian_tool php-laravel-framework laravel-framework && debian_tool php-predis predis && debian_tool php-cli laravel-php || return 1
  options=(-n -d error_reporting=E_ERROR -d "include_path=$laravel/share/php:$tools/php-predis/root/usr/share/php:/usr/share/php")
  for extension in ctype mbstring; do
    options+=(-d "extension=$(find "$php/lib" "$laravel/lib" /usr/lib/php -name "$extension.so" -print -quit 2>/dev/null)")
  done
  # shellcheck disable=SC2016 # the wrapper expands PATH
  printf '#!/bin/bash\nLD_LIBRARY_PATH+=:%q PATH=%q:$PATH exec %s "$@"\n' "$(printf '%s:' "$laravel"/lib/*-linux-gnu)" "$php/bin" \
    "$(printf '%q ' php8.2 "${options[@]}")" >"$php/bin/laravel-php"
  chmod +x "$php/bin/laravel-php"
}

# install_nchan provides nchan-nginx, an nginx that loads the nchan module.
install_nchan() {
  local usr=$tools/libnginx-mod-nchan/root/usr
  local module=$usr/lib/nginx/modules/ngx_nchan_module.so
  debian_tool libnginx-mod-nchan nchan-nginx && mkdir -p "$usr/bin" || return 1
  # The module always creates this directory, which needs root. The relative path has the same length.
  LC_ALL=C sed -i 's|/var/lib/nginx/body|nchan-temporary-dir|' "$module" || return 1
  # shellcheck disable=SC2016 # the wrapper expands PATH
  printf '#!/bin/bash\nPATH=%q:$PATH:/usr/sbin exec nginx -g %q "$@"\n' "$usr/sbin" "load_module $module;" >"$usr/bin/nchan-nginx"
  chmod +x "$usr/bin/nchan-nginx"
}

# install_apps provides all applications of integration/apps.
install_apps() {
  local ruby=$tools/ruby-sidekiq/root/usr queues
  npm_tool bull@4.16.5 bee-queue@2.0.0 node-resque@9.8.0 rsmq@0.12.4 bottleneck@2.19.5 && queues=$NODE_PATH && install_node_apps || return 1
  queues+=:$NODE_PATH
  npm_tool redis-om@0.4.7 redis@4.7 @langchain/core@1 @langchain/redis@1.1 @langchain/langgraph-checkpoint-redis@1 || return 1
  NODE_PATH+=:$queues
  install_laravel && install_nchan && install_python_apps && install_arq && install_java && install_rust_app || return 1
  # sidekiq-ruby is a Ruby that finds Sidekiq. Debian's has absolute load paths, so an unpacked one needs them replaced.
  debian_tool ruby-sidekiq sidekiq-ruby || return 1
  # shellcheck disable=SC2016 # the wrapper expands PATH
  printf '#!/bin/bash\nRUBYLIB=%q GEM_PATH=%q PATH=%q:$PATH exec ruby "$@"\n' \
    "$(printf '%s:' "$ruby"/lib/{,*/}ruby/{vendor_ruby,vendor_ruby/[0-9]*,[0-9]*})" \
    "$(printf '%s:' "$ruby"/share/rubygems-integration/* "$ruby"/lib/ruby/gems/*)" "$ruby/bin" >"$ruby/bin/sidekiq-ruby"
  chmod +x "$ruby/bin/sidekiq-ruby"
}

# install_embeddings provides in $SEXTANT_EMBEDDINGS the vectors of scripts/embed.py, which takes a few minutes of CPU time.
install_embeddings() {
  export SEXTANT_EMBEDDINGS=$tools/glosses.f32
  [ ! -f "$SEXTANT_EMBEDDINGS" ] || return 0
  debian_tool wordnet-base wordnet-data || return 1
  python_tool embed-python "$default_python" onnxruntime==1.32.0 tokenizers==1.0.1 huggingface_hub || return 1
  embed-python scripts/embed.py "$tools/wordnet-base/root/usr/share/wordnet/data.noun" "$SEXTANT_EMBEDDINGS.part" || return 1
  mv "$SEXTANT_EMBEDDINGS.part" "$SEXTANT_EMBEDDINGS"
}

# install_java provides in $SEXTANT_JARS the directory with the libraries of integration/apps/testdata/java/pom.xml.
install_java() {
  local pom=integration/apps/testdata/java/pom.xml
  needs_program mvn "the Java libraries" || return 1
  SEXTANT_JARS=$tools/jars-$(cksum <$pom | cut -d' ' -f1)
  export SEXTANT_JARS
  [ ! -d "$SEXTANT_JARS" ] || return 0
  echo "== installing the Java libraries with Maven"
  MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -q -B -f $pom -Dmaven.repo.local="$tools/maven-repository" \
    -DoutputDirectory="$SEXTANT_JARS.part" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies || return 1
  mv "$SEXTANT_JARS.part" "$SEXTANT_JARS"
}

# cargo_app COMMAND ARGUMENT... runs Cargo on a copy of the redis-rs program in $rust_app, which keeps its output out of the repository.
rust_app=$tools/redis-rs-app
cargo_app() {
  needs_program cargo redis-rs || return 1
  mkdir -p "$rust_app" && cp -R integration/apps/testdata/rust/. "$rust_app" || return 1
  (cd "$rust_app" && CARGO_TARGET_DIR=target cargo -q "$@")
}

# install_rust_app builds the redis-rs program, and puts it on PATH as redis-rs-app.
install_rust_app() { cargo_app build && PATH=$rust_app/target/debug:$PATH; }

# install_suites provides suites-python, and in $SEXTANT_SUITES the source packages whose tests integration/suites runs.
install_suites() {
  local package sources=(redis==8.2.1 celery==5.7.0 rq==3.1.0 django-redis==7.0.0)
  local dir
  dir=$tools/suites-$(cksum <<<"$default_python ${sources[*]}" | cut -d' ' -f1)
  local pip=("$dir/python/bin/python3" -m pip -q)
  export SEXTANT_SUITES=$dir/sources
  PATH=$dir/wrapper:$PATH
  [ ! -d "$dir/wrapper" ] || return 0
  rm -rf "$dir"
  conda_install "$dir/python" "$default_python" pip || return 1
  for package in "${sources[@]}"; do
    echo "== installing $package from its source package"
    "${pip[@]}" download --no-deps --no-binary "${package%==*}" -d "$dir/archives/${package%==*}" "$package" || return 1
    mkdir -p "$SEXTANT_SUITES/${package%==*}" || return 1
    tar -xzf "$dir/archives/${package%==*}"/*.tar.gz --strip-components=1 -C "$SEXTANT_SUITES/${package%==*}" || return 1
  done
  "${pip[@]}" install "$dir"/archives/*/*.tar.gz pytest==9.2.0 pytest-{asyncio,timeout,mock,xdist,rerunfailures} \
    'django>=6.1,<6.2' lz4 msgpack pyzstd psutil numpy ujson xxhash pybreaker aiohttp pyjwt requests cryptography pydantic sqlalchemy \
    redis-entraid opentelemetry-sdk || return 1
  # With redis-py 8.2, a worker of RQ can take a minute to stop on any server. RQ's tests find this copy first, in their directory.
  "${pip[@]}" install --no-deps --target "$SEXTANT_SUITES/rq" redis==7.4.0 || return 1
  # shellcheck disable=SC2016 # the wrapper expands PATH
  mkdir "$dir/wrapper" && printf '#!/bin/bash\nPATH=%q:$PATH exec python3 "$@"\n' "$dir/python/bin" >"$dir/wrapper/suites-python"
  chmod +x "$dir/wrapper/suites-python"
}

# install_redisvl_suite adds RedisVL's source package to $SEXTANT_SUITES, and provides redisvl-suite-python with PyTorch and a model.
install_redisvl_suite() {
  local version=0.30.0 model=sentence-transformers/all-mpnet-base-v2
  local conda=("$older_python" pip pytorch-cpu=2.14) packages=("$redis_py" sql-redis==0.7.1 pytest==9.2.0 pytest-{asyncio,timeout})
  local dir
  dir=$tools/redisvl-suite-$(cksum <<<"$version $model ${conda[*]} ${packages[*]}" | cut -d' ' -f1)
  local pip=("$dir/python/bin/python3" -m pip -q)
  PATH=$dir/wrapper:$PATH
  ln -sfn "$dir/source" "$SEXTANT_SUITES/redisvl" || return 1
  [ ! -d "$dir/wrapper" ] || return 0
  rm -rf "$dir"
  conda_install "$dir/python" "${conda[@]}" || return 1
  echo "== installing RedisVL from its source package, and a model of 420 MB"
  "${pip[@]}" download --no-deps --no-binary redisvl -d "$dir" "redisvl==$version" && mkdir "$dir/source" || return 1
  tar -xzf "$dir/redisvl-$version.tar.gz" --strip-components=1 -C "$dir/source" || return 1
  # One model serves all tests. It has as many dimensions as the semantic cache's own.
  sed -i "s|redis/langcache-embed-v1|$model|" "$dir"/source/{redisvl/extensions/cache/llm/semantic.py,tests/integration/test_llmcache.py} || return 1
  "${pip[@]}" install "$dir/source[mcp,sentence-transformers,sql-redis]" "${packages[@]}" || return 1
  "$dir/python/bin/hf" download --quiet --cache-dir "$dir/models" "$model" --include '*.json' --include '*.txt' --include model.safetensors || return 1
  # The tests run in a network namespace, which cannot reach the model hub.
  mkdir "$dir/wrapper" && printf '#!/bin/bash\nHF_HUB_CACHE=%q HF_HUB_OFFLINE=1 exec %q "$@"\n' "$dir/models" "${pip[0]}" >"$dir/wrapper/redisvl-suite-python"
  chmod +x "$dir/wrapper/redisvl-suite-python"
}

# commit_of VERSION
commit_of() { awk -v version="$1" '$1 == version { print $2; found = 1 } END { exit !found }' scripts/releases.txt; }

# have_release VERSION
have_release() { git cat-file -e "$(commit_of "$1")^{commit}" 2>/dev/null; }

# unpack_release VERSION DIR
unpack_release() { mkdir -p "$2" && git archive "$(commit_of "$1")" | tar -x -C "$2"; }
