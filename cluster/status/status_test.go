package status

import (
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestEachPartIsInTheFileOfItsName(t *testing.T) {
	wordStart := regexp.MustCompile(`\B[A-Z]`)
	for field := range reflect.TypeFor[Status]().Fields() {
		part := field.Type
		if part.Kind() == reflect.Slice {
			part = part.Elem()
		}
		if part.Kind() != reflect.Struct {
			continue
		}
		file := strings.ToLower(wordStart.ReplaceAllString(part.Name(), "_$0")) + ".go"
		if text, _ := os.ReadFile(file); !strings.Contains(string(text), "type "+part.Name()+" struct") {
			t.Errorf("%s does not declare the type %s", file, part.Name())
		}
	}
}
