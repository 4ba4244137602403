"""A TCP proxy on loopback that can delay bytes, hold back a node's replies, and cut its connections."""
import contextlib
import queue
import socket
import threading
import time


class Proxy(contextlib.AbstractContextManager):
    def __init__(self, port, delay_seconds=0.0):
        """The delay applies to each direction."""
        self.target, self.delay = port, delay_seconds
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.sockets = []
        self.loses_replies = False
        self.reply_bytes = 0  # all that the node has sent
        self.before_request = lambda: None  # runs before the node gets each part of what a client sends
        threading.Thread(target=self.accept, daemon=True).start()

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        self.cut()

    def accept(self):
        while True:
            try:
                client = self.listener.accept()[0]
            except OSError:  # the proxy has closed
                return
            self.carry(client)

    def carry(self, client):
        try:
            node = socket.create_connection(("127.0.0.1", self.target))
        except OSError:
            client.close()
            return
        for each in (client, node):
            each.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.sockets += [client, node]  # from here on, cut() may close them at any moment
        for source, sink in ((client, node), (node, client)):
            parts = queue.SimpleQueue()
            threading.Thread(target=self.receive, args=(source, parts, source is node), daemon=True).start()
            threading.Thread(target=self.send, args=(sink, parts), daemon=True).start()

    def receive(self, source, parts, is_reply):
        has_lost = False
        with contextlib.suppress(OSError):
            while part := source.recv(1 << 20):
                if is_reply:
                    self.reply_bytes += len(part)
                else:
                    self.before_request()
                has_lost = has_lost or (is_reply and self.loses_replies)
                if not has_lost:
                    parts.put((time.monotonic() + self.delay, part))
        parts.put(None)

    @staticmethod
    def send(sink, parts):
        with contextlib.suppress(OSError):
            while item := parts.get():
                time.sleep(max(0.0, item[0] - time.monotonic()))
                sink.sendall(item[1])
            sink.shutdown(socket.SHUT_RDWR)

    def cut(self):
        sockets, self.sockets = self.sockets, []
        self.loses_replies = False
        for each in sockets:
            with contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
            each.close()
