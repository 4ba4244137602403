walrus-cli(1)

# NAME

walrus-cli - send requests to walrus serve over TCP

# SYNOPSIS

*walrus-cli* [*--addr* _HOST_:_PORT_] [*--cluster-key* _FILE_] [_SUBCOMMAND_]

# DESCRIPTION

*walrus-cli* is a client for the TCP protocol of *walrus serve*. It has the subcommands of Distributed Walrus. In a
cluster it can talk to any node.

*register* _TOPIC_
	Create the topic unless it exists.

*put* _TOPIC_ _DATA_
	Append one entry. The server removes white space from its end. A request holds at most 65,536 bytes. Write *--*
	before the subcommand if _DATA_ starts with a dash.

*get* _TOPIC_
	Consume the next entry for the group *default* and print it, or print *EMPTY*.

*state* _TOPIC_
	Print the topic's segments and their leaders as JSON.

*metrics*
	Print the node's Raft state as JSON.

*repl*
	Read one request from each line, such as *PUT orders order-17*, and print each reply. This is the default. It ends
	at *exit*, *quit*, *q*, Ctrl-C or the end of the input. At a terminal it has line editing and history.

# OPTIONS

*--addr* _HOST_:_PORT_
	The client port of the server. The default is 127.0.0.1:9091. *walrus serve* listens on 8080 by default.

*--cluster-key* _FILE_
	Use TLS with this key.

*--credential* _FILE_
	Use TLS with this credential instead.

*--help*, *--version*
	Print the help or the version.

# EXIT STATUS

0 on success, also when *get* finds nothing. 1 after an error. A script on standard input exits with 1 if any of its
requests failed.

# FILES

_~/.walrus_history_
	The requests typed at a terminal, payloads included.

# SEE ALSO

*walrus*(1), *walrus-serve*(1), *walrus-cluster*(1)
