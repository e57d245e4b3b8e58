// Package readme checks the manual against the code, and the command table against Redis 7.2. It checks every link and cited path, the
// generated pages, and the code blocks by their label:
//
//   - console: with the tag integration, TestGuide runs each "$ " command, and requires the lines below it in the output, apart from IDs
//     and numbers in reports. "..." marks omitted lines. With -v, it logs the output to paste.
//   - redis, redis node: the block runs on an endpoint or on the client port. Replies are compared if the commands have "> " prompts.
//   - conf, sh: the directives must load, and the flags of "sextant cluster" must exist.
//   - Client programs: go test runs the Go program. "scripts/soak.sh apps manual" runs all four through a failover, and the resharding page.
//
// In a page with console blocks, <!-- test: COMMAND --> performs a step that the text describes, and <!-- await: COMMAND --> repeats a
// command until it succeeds. testdata/machine stands in for the machines.
package readme
