#!/bin/sh
# The entry point of the compat image. It runs any command, and treats a leading flag or config file as the server's arguments.
set -f

case ${1:--} in
  -* | *.conf) set -- redis-server "$@" ;;
  server | sentinel) set -- sextant "$@" ;; # as in the default image
esac

case "${1##*/} $2" in
  'redis-server '* | 'valkey-server '* | 'redis-sentinel '* | 'valkey-sentinel '* | 'sextant server' | 'sextant sentinel')
    export SEXTANT_COMPAT=entrypoint # the server drops root; see cluster/node/internal/container
    # shellcheck disable=SC2086 # a list of arguments, in which users of Valkey's image often set the password
    set -- "$@" $VALKEY_EXTRA_FLAGS
    ;;
  'sh -'*c)
    # BusyBox execs a script's last command, which then gets signals, only if no newline follows it. YAML's block strings add one.
    script=$(printf %s "$3")
    if [ $# = 3 ] && [ "$script" = "${script%\\}" ]; then set -- "$1" "$2" "$script"; fi
    ;;
esac

[ "$(umask)" != 0022 ] || umask 077
exec "$@"
