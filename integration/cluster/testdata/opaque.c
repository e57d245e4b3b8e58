// A Redis module with a data type that Sextant does not have. OPAQUE.SET key stores a value of it.
// It looks up the few functions that it needs, so that it compiles without Redis's header.
#include <stdint.h>

#ifndef TYPE_NAME
#define TYPE_NAME "opaque-ty"
#define TYPE_VERSION 0
#define SET_COMMAND "opaque.set"
#endif

static int (*get_api)(const char *, void *);
static void *type;

static void *api(const char *name) {
	void *function = 0;
	get_api(name, &function);
	return function;
}

#define CALL(result, name, ...) ((result(*)(__VA_ARGS__))api("RedisModule_" #name))

static void *load(void *io, int version) {
	CALL(uint64_t, LoadUnsigned, void *)(io);
	return &type;
}

static void save(void *io, void *value) { CALL(void, SaveUnsigned, void *, uint64_t)(io, 1); }

static void release(void *value) {}

static int set(void *ctx, void **argv, int argc) {
	const int read_write = 3;
	void *key = CALL(void *, OpenKey, void *, void *, int)(ctx, argv[1], read_write);
	CALL(int, ModuleTypeSetValue, void *, void *, void *)(key, type, &type);
	CALL(void, CloseKey, void *)(key);
	CALL(int, ReplicateVerbatim, void *)(ctx);
	return CALL(int, ReplyWithSimpleString, void *, const char *)(ctx, "OK");
}

int RedisModule_OnLoad(void *ctx, void **argv, int argc) {
	struct {
		uint64_t version;
		void *load, *save, *rewrite, *usage, *digest, *release;
	} methods = {.version = 1, .load = load, .save = save, .release = release};
	get_api = *(void **)ctx;
	CALL(void, SetModuleAttribs, void *, const char *, int, int)(ctx, "opaque", 1, 1);
	type = CALL(void *, CreateDataType, void *, const char *, int, void *)(ctx, TYPE_NAME, TYPE_VERSION, &methods);
	return CALL(int, CreateCommand, void *, const char *, void *, const char *, int, int, int)(ctx, SET_COMMAND, set, "write", 1, 1, 1);
}
