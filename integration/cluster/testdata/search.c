// A module with the snapshot and the replication stream of RediSearch 8.0. Every snapshot has the index "before" with the numeric
// field n and two synonyms, and the dictionary "brands". The commands are only replicated.
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

static int (*get_api)(const char *, void *);

static void *api(const char *name) {
	void *function = 0;
	get_api(name, &function);
	return function;
}

#define CALL(result, name, ...) ((result(*)(__VA_ARGS__))api("RedisModule_" #name))

static void save_items(void *io, const char **items) {
	for (const char **item = items; *item; item++) {
		if (**item == '.') CALL(void, SaveDouble, void *, double)(io, 1);
		else if (**item >= '0' && **item <= '9') CALL(void, SaveUnsigned, void *, uint64_t)(io, strtoul(*item, 0, 10));
		else CALL(void, SaveStringBuffer, void *, const char *, size_t)(io, *item, strlen(*item) + 1);
	}
}

static void save_indexes(void *io, int when) {
	const char *items[] = {"1", "before", "256", "1", "n", "0", "2", "0", "0", "HASH", "1", "", "0", "0", "0", "0", ".", "0", "0",
			       "2", "oak", "1", "trees", "elm", "1", "trees", "0", "0", 0};
	save_items(io, items);
}

static void save_dictionaries(void *io, int when) {
	const char *items[] = {"1", "brands", "1", "acme", ".", 0};
	save_items(io, items);
}

static int replicate(void *ctx, void **argv, int argc) {
	CALL(int, ReplicateVerbatim, void *)(ctx);
	return CALL(int, ReplyWithSimpleString, void *, const char *)(ctx, "OK");
}

int RedisModule_OnLoad(void *ctx, void **argv, int argc) {
	const char *names[] = {"FT._CREATEIFNX", "FT._ALTERIFNX", "FT._ALIASADDIFNX", "_FT._DROPINDEXIFX", "FT.SYNUPDATE", "FT.DICTADD", 0};
	struct {
		uint64_t version;
		void *load, *save, *rewrite, *usage, *digest, *release, *aux_load, *aux_save;
		int when; // 1 before the keys, 2 after them
	} methods = {.version = 2, .aux_save = save_indexes, .when = 1};
	get_api = *(void **)ctx;
	CALL(void, SetModuleAttribs, void *, const char *, int, int)(ctx, "search", 1, 1);
	CALL(void *, CreateDataType, void *, const char *, int, void *)(ctx, "ft_index0", 24, &methods);
	methods.aux_save = save_dictionaries;
	methods.when = 2;
	CALL(void *, CreateDataType, void *, const char *, int, void *)(ctx, "scdtype00", 1, &methods);
	for (const char **name = names; *name; name++)
		CALL(int, CreateCommand, void *, const char *, void *, const char *, int, int, int)(ctx, *name, replicate, "write", 0, 0, 0);
	return 0;
}
