walrus-grep(1)

# NAME

walrus-grep - search topics

# DESCRIPTION

*walrus grep* prints what *grep -a* prints for the topics' files. It decompresses and searches on all cores, and finds
a range of time without reading the rest. It works with a daemon, without one and through _walrus://_, and needs the
right to read. The patterns run in the command, never in the daemon.

Patterns are those of GNU grep. In a UTF-8 locale they match characters, and otherwise bytes. A pattern with nested
repetitions is fast if each alternative has three or more plain characters in a row, outside its groups. The patterns
together may have about 25,000 characters.

# COMMANDS

@command grep@
# EXAMPLES

```
$ printf 'GET /cart 500\\nGET /logo.png 200\\n' | walrus produce logs/web
$ echo 'Timeout for /cart' | walrus produce logs/api
$ walrus grep --since 1h -i timeout logs
$ walrus grep --merge --format '%I %t %s\\n' /cart logs
```

# SEE ALSO

*walrus*(1), *walrus-cat*(1), *grep*(1)
