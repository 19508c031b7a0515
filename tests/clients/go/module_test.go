package tests

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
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

func TestServiceOfTheManualEndsCleanlyOnSIGTERM(t *testing.T) {
	client := connect(t)
	orders, invoices := filledTopic(t, client, 1, 3), t.Name()+".invoices"
	_, err := client.CreateTopic(t.Context(), invoices, nil)
	must(err)
	text, err := os.ReadFile(filepath.Join(module, "README.md"))
	must(err)
	source := regexp.MustCompile("(?s)```go\n(package main.*?)```").FindStringSubmatch(string(text))[1]
	names := strings.NewReplacer("127.0.0.1:9650", nodes[0].address, `"billing"`, strconv.Quote(orders), `"orders"`, strconv.Quote(orders),
		`"invoices"`, strconv.Quote(invoices))
	directory := newProgram(t, names.Replace(source))
	run(t, directory, "go", "build", "-o", "program", ".")

	service := exec.Command(filepath.Join(directory, "program"))
	must(service.Start())
	defer service.Process.Kill()
	waitUntil(t, "an invoice is written", func() bool { return size(t, client, invoices) > 0 })
	must(service.Process.Signal(syscall.SIGTERM))
	if err := service.Wait(); err != nil {
		t.Error(err)
	}
	checkGroup(t, orders, 0, size(t, client, invoices))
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
