// A worker that doubles numbers, and tries anything else again later. Usage: go run worker.go mnt/.work/jobs
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func run(job string) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
		}
	}()
	number, err := strconv.Atoi(job)
	if err == nil {
		_, err = fmt.Println(number * 2)
	}
	return err
}

func main() {
	queue, err := os.OpenFile(os.Args[1], os.O_RDWR, 0)
	if err != nil {
		log.Fatal(err)
	}
	// SIGTERM only ends the reading. An exit in the middle of a job would count as a failed delivery.
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	go func() {
		<-stop
		queue.SetReadDeadline(time.Now())
	}()
	for jobs := bufio.NewReader(queue); ; {
		job, err := jobs.ReadString('\n')
		if err == io.EOF || errors.Is(err, os.ErrDeadlineExceeded) {
			if job != "" { // a long job was read in part
				queue.WriteString("snooze 0\n")
			}
			return
		} else if err != nil {
			log.Fatal(err)
		}
		answer := "ack\n"
		if err := run(strings.TrimSuffix(job, "\n")); err != nil {
			log.Print("a job has failed: ", err)
			answer = "nack 30s\n"
		}
		// ERANGE: the job was given back, for example after a timeout, and will be delivered again.
		if _, err := queue.WriteString(answer); err != nil && !errors.Is(err, syscall.ERANGE) {
			log.Fatal(err)
		}
	}
}
