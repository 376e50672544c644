"""The agent's UDP traffic does not delay its TCP answers, and a sender is judged by new answers only."""
import select
import socket
import threading
import time
import unittest
from unittest import mock

from ..agent import senders
from ..agent.server import Server
from ..traffic import ANSWER_TIMEOUT

LOOPBACK = '127.0.0.1'


class ServerTests(unittest.TestCase):
    def test_one_turn_accepts_every_waiting_connection(self):
        server, listener = Server(), self.enterContext(socket.create_server((LOOPBACK, 0)))
        listener.setblocking(False)
        for _ in range(20):
            self.enterContext(socket.create_connection(listener.getsockname()))
        with mock.patch.object(server, '_watch', lambda connection, _: connection.close()), self.assertRaises(BlockingIOError):
            server._accept('server 80', listener)
        self.assertEqual([], select.select([listener], [], [], 0)[0])


class SenderTests(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(socket.socket(type=socket.SOCK_DGRAM))
        self.server.bind((LOOPBACK, 0))
        self.server.settimeout(ANSWER_TIMEOUT)
        self.senders = senders.Senders()
        self.senders.start('sender', *self.server.getsockname())
        self.addCleanup(self.senders.stop, 'sender')

    def test_an_unanswered_sender_goes_on_from_the_same_port(self):
        self.assertEqual(1, len({self.server.recvfrom(1)[1] for _ in range(3)}))

    def test_an_earlier_answer_does_not_count(self):
        self.server.sendto(b'old', self.server.recvfrom(1)[1])
        self.assertIsNone(self.senders.next_answer('sender', 0.2))

    def test_a_new_answer_arrives_after_many_unread_ones(self):
        peer, done = self.server.recvfrom(1)[1], threading.Event()
        for _ in range(1000):
            self.server.sendto(b'old', peer)

        def answer():
            while not done.wait(0.05):
                self.server.sendto(b'new', peer)

        thread = threading.Thread(target=answer)
        thread.start()
        self.addCleanup(thread.join)
        self.addCleanup(done.set)
        self.assertEqual('new', self.senders.next_answer('sender', ANSWER_TIMEOUT))

    def test_senders_slow_down_when_sending_is_expensive(self):
        rounds = []

        def send_slowly(*_):
            rounds.append(time.monotonic())
            time.sleep(0.02)

        with mock.patch.object(senders, 'open_socket', return_value=mock.Mock(sendto=send_slowly)):
            self.senders.start('slow', LOOPBACK, 9)
        self.addCleanup(self.senders.stop, 'slow')
        for _ in range(4):
            self.server.recvfrom(1)
        self.assertGreater(rounds[1] - rounds[0], 5 * senders.MIN_PAUSE)

    def test_the_pause_is_short_on_a_fast_machine_and_never_outlasts_a_check(self):
        self.assertEqual(senders.MIN_PAUSE, senders.pause_after(0.001))
        self.assertLess(senders.pause_after(60), ANSWER_TIMEOUT / 2)
