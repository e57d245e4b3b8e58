package readme

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var repository = os.DirFS("../..")

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := fs.ReadFile(repository, name)
	require.NoError(t, err)
	return string(b)
}

// captures returns the first group of every match.
func captures(pattern, text string) (found []string) {
	for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		found = append(found, m[1])
	}
	return found
}

func TestCitedLabelsAreDefined(t *testing.T) {
	label := regexp.MustCompile(`\b([RSHI]\d{1,2}|PROTOCOL \d+(\.\d+)?|DESIGN( \d+)?)\b`)
	defined := captures(`\[([A-Z]+ ?[\d.]+)\]`, read(t, "docs/internals/cluster-protocol.md"))
	cited := map[string]string{}
	require.NoError(t, fs.WalkDir(repository, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, read(t, name), parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, comment := range file.Comments {
			for _, l := range label.FindAllString(comment.Text(), -1) {
				cited[l] = name
			}
		}
		return nil
	}))
	require.NotEmpty(t, cited)
	for l, name := range cited {
		assert.Contains(t, defined, l, "%s cites a label that docs/internals/cluster-protocol.md lacks", name)
	}
}

func TestDependenciesAreExplained(t *testing.T) {
	modules := captures(`(?m)^\t(?:github.com/)?(\S+?)(?:/v\d+)? v\S+$`, read(t, "go.mod"))
	require.NotEmpty(t, modules)
	assert.Subset(t, captures("`([^`\\n]+)`", read(t, "docs/internals/architecture.md")), modules)
}

func anchors(page string) (found []string) {
	punctuation := regexp.MustCompile(`[^\w -]`)
	for _, heading := range captures(`(?m)^#+ (.+)`, strings.ToLower(page)) {
		found = append(found, strings.ReplaceAll(punctuation.ReplaceAllString(heading, ""), " ", "-"))
	}
	return found
}

func TestLinksResolve(t *testing.T) {
	const relativeLink = `\]\(([^):\s]+)\)`
	pages, err := fs.Glob(repository, "docs/*/*.md")
	require.NoError(t, err)
	assert.Subset(t, captures(relativeLink, read(t, "README.md")), pages, "the README must link every page")
	for _, page := range append(pages, "README.md", "CHANGELOG.md", "CONTRIBUTING.md") {
		for _, link := range captures(relativeLink, read(t, page)) {
			file, anchor, _ := strings.Cut(link, "#")
			target := page
			if file != "" {
				target = filepath.Join(filepath.Dir(page), file)
			}
			if text := read(t, target); anchor != "" {
				assert.Contains(t, anchors(text), anchor, "%s links to %s", page, link)
			}
		}
	}
}
