# The client of a remote log, against real servers.
