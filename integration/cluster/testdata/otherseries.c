// A module whose type has the name of a time series and another format, like Valkey's.
#define TYPE_NAME "TSDB-TYPE"
#define TYPE_VERSION 1
#define SET_COMMAND "ts.add"
#include "opaque.c"
