// Command helper is the only program in the test image. Its first argument says
// what it does.
package main

import (
	"encoding/hex"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
)

func main() {
	mode := "serve"
	if len(os.Args) > 1 {
		mode = os.Args[1]
	}
	switch mode {
	case "serve": // until it is stopped; SIGUSR1 shows in the exit code
		stop := make(chan os.Signal, 1)
		signal.Notify(stop, syscall.SIGTERM, syscall.SIGUSR1)
		fmt.Println("serving", os.Getenv("GREETING"))
		fmt.Fprintln(os.Stderr, "waiting for a signal")
		if <-stop == syscall.SIGUSR1 {
			os.Exit(10)
		}
	case "exit": // with the given code, after some lines
		fmt.Println("about to leave")
		fmt.Fprintln(os.Stderr, "reason: asked to")
		code, _ := strconv.Atoi(os.Args[2])
		os.Exit(code)
	case "count": // up to the given number, in lines of a hundred bytes
		last, _ := strconv.Atoi(os.Args[2])
		for i := range last {
			fmt.Printf("%099d\n", i+1)
		}
	case "print": // the bytes that the arguments give in hex
		for _, argument := range os.Args[2:] {
			data, _ := hex.DecodeString(argument)
			os.Stdout.Write(data)
		}
	case "exists": // a healthcheck: the file is there
		if _, err := os.Stat(os.Args[2]); err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	}
}
