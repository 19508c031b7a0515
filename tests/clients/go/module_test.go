package tests

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

const module = "../../../client/go"

func TestGeneratedCodeIsThatOfTheProtos(t *testing.T) {
	t.Parallel()
	needProtoc(t)
	run(t, module, "./generate.sh", "--check")
}

func TestSourcesAreFormattedAndVetted(t *testing.T) {
	t.Parallel()
	if unformatted := run(t, ".", "gofmt", "-l", ".", module); unformatted != "" {
		t.Errorf("gofmt -w has something to do:\n%s", unformatted)
	}
	run(t, ".", "go", "vet", "./...")
	run(t, module, "go", "vet", ".")
}

func needProtoc(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("protoc"); err != nil {
		t.Skip("protoc is missing")
	}
}

// A program outside of the checkout that uses the module.
func newProgram(t *testing.T, source string) (directory string) {
	t.Helper()
	directory = t.TempDir()
	where, err := filepath.Abs(module)
	must(err)
	mod, err := os.ReadFile("go.mod")
	must(err)
	must(os.WriteFile(filepath.Join(directory, "go.mod"), []byte(strings.ReplaceAll(string(mod), module, where)), 0o600))
	sums, err := os.ReadFile("go.sum")
	must(err)
	must(os.WriteFile(filepath.Join(directory, "go.sum"), sums, 0o600))
	must(os.WriteFile(filepath.Join(directory, "main.go"), []byte(source), 0o600))
	return directory
}

func TestProgramsOfTheReadme(t *testing.T) {
	client := connect(t)
	topic := createTopic(t, client, nil)
	text, err := os.ReadFile(filepath.Join(module, "README.md"))
	must(err)
	var programs []string
	for _, found := range regexp.MustCompile("(?s)```go\n(package main.*?)```").FindAllStringSubmatch(string(text), -1) {
		source := strings.NewReplacer("127.0.0.1:9650", nodes[0].address, `"orders"`, fmt.Sprintf("%q", topic)).Replace(found[1])
		directory := newProgram(t, source)
		run(t, directory, "go", "build", "-o", "program", ".")
		programs = append(programs, filepath.Join(directory, "program"))
	}
	if len(programs) != 2 {
		t.Fatalf("%d programs in README.md; there should be one that produces and one that consumes", len(programs))
	}
	run(t, ".", programs[0])

	consumer := exec.Command(programs[1])
	output, err := consumer.StdoutPipe()
	must(err)
	must(consumer.Start())
	defer consumer.Process.Kill()
	if lines := bufio.NewScanner(output); !lines.Scan() {
		t.Error("nothing was consumed")
	}
	must(consumer.Process.Signal(syscall.SIGTERM))
	if err := consumer.Wait(); err != nil {
		t.Error(err)
	}
}

// A process takes each .proto file only once. So programs with protos of their own that import ours use the code of the
// module for these.
func TestProgramWithProtosOfItsOwn(t *testing.T) {
	t.Parallel()
	needProtoc(t)
	directory := newProgram(t, `package main

import (
	"fmt"

	"flotilla.internal/flotilla"
	"flotilla.internal/flotilla/flotillav1"
	"flotilla.internal/tests/own"
)

func main() {
	_, err := flotilla.Connect("127.0.0.1:1", nil)
	fmt.Println(err, &own.Parcel{Content: &flotillav1.Record{Value: []byte("v")}})
}
`)
	proto := "syntax = \"proto3\";\npackage own;\nimport \"flotilla/v1/records.proto\";\n" +
		"option go_package = \"flotilla.internal/tests/own\";\nmessage Parcel { flotilla.v1.Record content = 1; }\n"
	must(os.WriteFile(filepath.Join(directory, "own.proto"), []byte(proto), 0o600))
	generator := filepath.Join(directory, "protoc-gen-go")
	run(t, module, "go", "build", "-o", generator, "google.golang.org/protobuf/cmd/protoc-gen-go")
	protos, err := filepath.Abs("../../../proto")
	must(err)
	run(t, directory, "protoc", "-I.", "-I"+protos, "--plugin="+generator, "--go_out=.", "--go_opt=module=flotilla.internal/tests",
		"--go_opt=Mflotilla/v1/records.proto=flotilla.internal/flotilla/flotillav1", "own.proto")
	if said := run(t, directory, "go", "run", "."); !strings.Contains(said, "content") {
		t.Error(said)
	}
}
