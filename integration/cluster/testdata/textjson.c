// A JSON module that differs from Sextant, like valkey-json: it keeps a document's text, and it keeps an emptied
// document. JSON.SET key path text replaces the whole document, and JSON.DEL key path leaves {}.
// JSON.ARRINSERT key path text value also replaces the document, but then fails and is not replicated.
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

static int (*get_api)(const char *, void *);
static void *type;

static void *api(const char *name) {
	void *function = 0;
	get_api(name, &function);
	return function;
}

#define CALL(result, name, ...) ((result(*)(__VA_ARGS__))api("RedisModule_" #name))

static void save(void *io, void *text) { CALL(void, SaveStringBuffer, void *, void *, size_t)(io, text, strlen(text)); }

static int set(void *ctx, void **argv, int argc) {
	const int read_write = 3;
	const char *text = argc > 3 ? CALL(const char *, StringPtrLen, void *, size_t *)(argv[3], 0) : "{}";
	void *key = CALL(void *, OpenKey, void *, void *, int)(ctx, argv[1], read_write);
	CALL(int, ModuleTypeSetValue, void *, void *, void *)(key, type, strdup(text));
	CALL(void, CloseKey, void *)(key);
	if (argc > 4) return CALL(int, ReplyWithError, void *, const char *)(ctx, "ERR index out of bounds");
	CALL(int, ReplicateVerbatim, void *)(ctx);
	return CALL(int, ReplyWithSimpleString, void *, const char *)(ctx, "OK");
}

int RedisModule_OnLoad(void *ctx, void **argv, int argc) {
	struct {
		uint64_t version;
		void *load, *save, *rewrite, *usage, *digest, *release;
	} methods = {.version = 1, .save = save, .release = free};
	get_api = *(void **)ctx;
	CALL(void, SetModuleAttribs, void *, const char *, int, int)(ctx, "textjson", 1, 1);
	type = CALL(void *, CreateDataType, void *, const char *, int, void *)(ctx, "ReJSON-RL", 3, &methods);
	CALL(int, CreateCommand, void *, const char *, void *, const char *, int, int, int)(ctx, "json.del", set, "write", 1, 1, 1);
	CALL(int, CreateCommand, void *, const char *, void *, const char *, int, int, int)(ctx, "JSON.ARRINSERT", set, "write", 1, 1, 1);
	return CALL(int, CreateCommand, void *, const char *, void *, const char *, int, int, int)(ctx, "json.set", set, "write", 1, 1, 1);
}
