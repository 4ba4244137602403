"""The everyday work on a log with many small topics. All of it but appending must go on while the disk is full."""
from model import Group
from support.checks import expect

RETENTIONS = ("default", "default", "consumed", "consumed", "all", "bytes:20000", "age:1s")


class Chores:
    def __init__(self, user, shape, dice):
        self.user, self.shape, self.dice = user, shape, dice
        self.spared = None  # a topic that is left alone until the disk is full
        self.weights = {self.append: 8, self.work: 14, self.answer: 6, self.leave: 1, self.cancel: 1, self.skip: 1,
                        self.trim: 2, self.change_retention: 1, self.delete_topic: 1, self.delete_group: 0.2,
                        self.work_everywhere: 0.5, self.work_with_gaps: 1, self.trim_many: 0.3, self.delete_many: 0.2}

    def new_group(self, name, works):
        is_ordered = works and self.dice.random() < 0.4
        repeats_max = 0 if is_ordered else self.dice.choice((0, 0, 5, 1000))
        return self.user.create_group(Group(name, works, is_ordered, repeats_max))

    def set_up(self):
        user, dice = self.user, self.dice
        for number in range(self.shape.groups):
            self.new_group(f"g{number}", works=number == 0 or dice.random() < 0.5)
        for number in range(self.shape.topics):
            user.create_topic(f"t{number}", dice.choice(RETENTIONS))
        if self.shape.partitions:
            user.create_topic("tp", dice.choice(RETENTIONS[2:]), self.shape.partitions)
        jobs = user.create_topic("tjobs", "consumed")
        for topic in self.topics():
            count = self.shape.jobs if topic is jobs else dice.randint(1, 8)
            expect(self.append(topic, count), "an append fails on an empty disk")
        for group in self.groups():
            self.work(jobs.queue(group), 1)  # a group that was never used would hold back all topics
        self.spared = jobs

    def do_one(self):
        if self.topics():
            self.dice.choices(list(self.weights), self.weights.values())[0]()

    def do_large_ones(self):
        """These need the most space, so they come before the others have thinned out the log."""
        self.spared = None
        for chore in (self.work_with_gaps, self.work_everywhere):
            if self.dice.random() < 0.7:
                chore()

    def topics(self):
        """The trial's own topics and groups have other names."""
        return [topic for name, topic in self.user.topics.items() if name.startswith("t") and topic is not self.spared]

    def groups(self):
        return [group for name, group in self.user.groups.items() if name.startswith("g")]

    def some_topic(self):
        return self.dice.choice(self.topics())

    def some_queue(self):
        return self.some_topic().queue(self.dice.choice(self.groups()))

    def append(self, topic=None, count=None):
        dice = self.dice
        count = count or dice.randint(1, 20)
        size_max = dice.choice((20, 200, 3000)) if count <= 20 else 100
        keys = [b"k%d" % dice.randrange(count) for _ in range(count)] if dice.random() < 0.5 else None
        return self.user.append(topic or self.some_topic(), [dice.randint(1, size_max) for _ in range(count)],
                                keys=keys)

    def work(self, queue=None, count=None):
        queue = queue or self.some_queue()
        for _ in range(count or self.dice.randint(1, 10)):
            if not queue.has_ready():
                return
            if not queue.group.works:
                self.user.consume(queue)
                continue
            job = self.user.take(queue)
            if answer := self.dice.choice((self.user.acknowledge, self.user.acknowledge, self.user.delay, None)):
                answer(queue, job)

    def answer(self):
        held = [(queue, job) for queue in self.user.queues() for job in sorted(queue.held)]
        for queue, job in self.dice.sample(held, min(len(held), 5)):
            self.user.acknowledge(queue, job)

    def leave(self):
        self.user.leave(self.some_queue())

    def cancel(self):
        queue = self.some_queue()
        if not queue.group.works or queue.topic.retention.startswith("age"):
            return
        if jobs := [job for job in queue.certain() if job not in queue.held and self.dice.random() < 0.5]:
            self.user.cancel(queue, jobs)

    def skip(self):
        self.user.skip(self.some_queue())

    def trim(self):
        topic = self.some_topic()
        self.user.trim(topic, self.dice.randint(0, len(topic.entries)))

    def change_retention(self):
        self.user.set_retention(self.some_topic(), self.dice.choice(RETENTIONS[2:]))

    def delete_topic(self):
        self.user.delete_topic(self.some_topic())

    def delete_group(self):
        if len(self.groups()) > 1:
            self.user.delete_group(self.dice.choice(self.groups()[1:]))

    def work_everywhere(self):
        """This needs a new cursor in most topics."""
        group = self.dice.choice(self.groups())
        for topic in self.topics():
            self.work(topic.queue(group), 1)

    def work_with_gaps(self):
        """Every other job waits, so that no two acknowledgements can share a record."""
        topic = max(self.topics(), key=lambda topic: len(topic.entries))
        queue = topic.queue(self.dice.choice([group for group in self.groups() if group.works]))
        while queue.has_ready():
            job = self.user.take(queue)
            (self.user.acknowledge if job % 2 else self.user.delay)(queue, job)

    def trim_many(self):
        for topic in self.topics()[::2]:
            self.user.trim(topic, len(topic.entries))

    def delete_many(self):
        for topic in self.topics()[::2]:
            if topic.name in self.user.topics:
                self.user.delete_topic(topic)
