import KafkaProtocol
import TestSupport
import Testing

@testable import KafkaHistory

/// Each rule of transactions, planted into a valid history.
struct TransactionTests {
    /// `p` commits offsets 0 and 2 with input 0..<3, around offset 1, which `q` aborts.
    ///
    /// The markers are at 3 and 4.
    private static func story() -> TransactionStory {
        var story = TransactionStory()
        story.initialize("p", as: "a")
        story.initialize("q", as: "b")
        story.fetchOffset(-1)
        story.begin("p")
        story.begin("q")
        for process in ["p", "q", "p"] { story.produce(process) }
        story.send("p", offsets: 0..<3)
        story.commit("p")
        story.mark("p", .commit)
        story.mark("q", .abort)
        return story
    }

    /// Then `p` writes offsets 5 and 6 with input 3..<5, and has not ended its transaction.
    private static func openStory() -> TransactionStory {
        var story = story()
        story.begin("p")
        story.produce("p")
        story.produce("p")
        story.send("p", offsets: 3..<5)
        return story
    }

    @Test func `committed records are read, and aborted ones and markers skipped`() {
        var story = Self.story()
        story.read([0, 2])
        story.fetchOffset(3)
        expectEqual(story.rules(), [])
    }

    @Test func `a read of an aborted record is found`() {
        var story = Self.story()
        story.read([0, 1, 2])
        expectEqual(story.rules(), [.abortedRead])
    }

    @Test func `a read of a transaction that commits later is found`() {
        var story = Self.openStory()
        story.read([0, 2, 5], toEnd: false)
        story.commit("p")
        story.mark("p", .commit)
        expectEqual(story.rules(), [.abortedRead])
    }

    @Test(arguments: [false, true])
    func `a commit marker of a transaction that was not committed is found`(isRefused: Bool) {
        var story = Self.openStory()
        if isRefused { story.commit("p", .fail) }
        story.mark("p", .commit)
        expectEqual(story.rules(), [.abortedRead])
    }

    @Test(arguments: [[0], [2], []] as [[Int64]])
    func `a consumer that skips a committed record is found`(offsets: [Int64]) {
        var story = Self.story()
        story.read(offsets)
        expectEqual(story.rules(), [.committedTransactionLost])
    }

    @Test func `a consumer that goes back is found`() {
        var story = Self.story()
        story.read([0, 2, 2])
        expectEqual(story.rules(), [.pollOutOfOrder])
    }

    @Test func `an abort marker of an acknowledged commit is found`() {
        var story = Self.openStory()
        story.commit("p")
        story.mark("p", .abort)
        expectEqual(story.rules(), [.committedTransactionLost])
    }

    @Test(arguments: [true, false])
    func `a commit without a response may go either way`(commits: Bool) {
        var story = Self.openStory()
        story.commit("p", .unknown)
        story.mark("p", commits ? .commit : .abort)
        story.read(commits ? [0, 2, 5, 6] : [0, 2])
        var (right, wrong) = (story, story)
        right.fetchOffset(commits ? 5 : 3)
        expectEqual(right.rules(), [])
        wrong.fetchOffset(commits ? 3 : 5)
        expectEqual(wrong.rules(), [.offsetsNotAtomic])
    }

    @Test(arguments: [3, 5] as [Int64])
    func `a transaction that was deleted unseen allows either offset`(offset: Int64) {
        var story = Self.openStory()
        story.commit("p", .unknown)
        story.mark("p", .commit)
        story.fetchOffset(offset)
        expectEqual(story.rules(low: 8), [])
    }

    @Test func `a consumer that gets half a transaction is found`() {
        var story = Self.openStory()
        story.commit("p", .unknown)
        story.mark("p", .commit)
        story.read([0, 2, 6])
        expectEqual(story.rules(), [.tornTransaction])
    }

    @Test func `a transaction with both markers is found`() {
        var story = Self.openStory()
        story.mark("p", .abort)
        story.produce("p")
        story.commit("p", .unknown)
        story.mark("p", .commit)
        expectEqual(story.rules(), [.tornTransaction])
    }

    @Test func `offsets that lag behind an acknowledged commit are found`() {
        var story = Self.story()
        story.fetchOffset(-1)
        expectEqual(story.rules(), [.offsetsNotAtomic])
    }

    @Test(arguments: [true, false])
    func `offsets that show before the commit are found`(commits: Bool) {
        var story = Self.openStory()
        story.fetchOffset(5)
        if commits { story.commit("p") }
        story.mark("p", commits ? .commit : .abort)
        expectEqual(story.rules(), [.offsetsNotAtomic])
    }

    @Test(arguments: [true, false])
    func `input may be processed again only after an abort`(commits: Bool) {
        var story = Self.openStory()
        story.commit("p", .unknown)
        story.mark("p", commits ? .commit : .abort)
        story.begin("p")
        story.produce("p")
        story.send("p", offsets: 3..<6)
        story.commit("p")
        story.mark("p", .commit)
        expectEqual(story.rules(), (commits ? [.inputProcessedTwice] : []))
    }

    @Test func `a zombie that produces, commits or gets a new epoch is found`() {
        var story = Self.openStory()
        story.initialize("successor", as: "a")
        var (produces, commits, initializes) = (story, story, story)
        produces.produce("p")
        produces.mark("p", .abort)
        expectEqual(produces.rules(), [.zombieNotFenced])
        commits.commit("p")
        commits.mark("p", .commit)
        expectEqual(commits.rules(), [.zombieNotFenced])
        initializes.mark("p", .abort)
        initializes.initialize("p", as: "a")
        expectEqual(initializes.rules(), [.zombieNotFenced])
        story.commit("p", .fail)
        story.mark("p", .abort)
        expectEqual(story.rules(), [])
    }

    @Test func `a commit that began before the successor had its epoch may succeed`() {
        var story = Self.openStory()
        story.initialize("successor", as: "a", phases: [.invoke])
        story.add(.transaction(.commit(.invoke, process: "p")))
        story.initialize("successor", as: "a", phases: [.ok])
        story.add(.transaction(.commit(.ok, process: "p")))
        story.mark("p", .commit)
        expectEqual(story.rules(), [])
    }

    @Test func `of two that initialize at the same time either may win`() {
        var story = TransactionStory()
        for phase in [.invoke, .ok] as [HistoryEvent.Phase] {
            for process in ["p", "q"] { story.initialize(process, as: "a", phases: [phase]) }
        }
        story.begin("p")
        story.produce("p")
        story.commit("p")
        story.mark("p", .commit)
        expectEqual(story.rules(), [])
    }

    @Test func `records without a marker are found`() {
        expectEqual(Self.openStory().rules(), [.hangingTransaction])
    }

    @Test func `a commit outside a transaction is malformed`() {
        var story = TransactionStory()
        story.commit("p")
        expectEqual(story.rules(), [.malformedHistory])
    }

    // MARK: Compaction

    /// Key `k` is committed at 0, and overwritten or deleted at 2 in another transaction.
    private static func compactedStory(commits: Bool, deletes: Bool) -> TransactionStory {
        var story = TransactionStory(isCompacted: true)
        story.initialize("p", as: "a")
        story.begin("p")
        story.produce("p", key: "k")
        story.commit("p")
        story.mark("p", .commit)
        story.begin("p")
        story.produce("p", key: "k", isTombstone: deletes)
        if commits { story.commit("p") }
        story.mark("p", commits ? .commit : .abort)
        return story
    }

    @Test(arguments: [false, true])
    func `only a committed record supersedes another`(deletes: Bool) {
        expectEqual(
            Self.compactedStory(commits: true, deletes: deletes).rules(removed: [0, 1]),
            []
        )
        var story = Self.compactedStory(commits: false, deletes: deletes)
        expectEqual(story.rules(), [])
        expectEqual(story.rules(removed: [2]), [])
        expectEqual(story.rules(removed: [0]), [.acknowledgedRecordLost])
        story.read([])
        expectEqual(story.rules(), [.unseenRecords])
    }

    @Test(arguments: [false, true])
    func `a read of an aborted record of a compacted topic is found`(deletes: Bool) {
        var story = Self.compactedStory(commits: false, deletes: deletes)
        story.read([0, 2])
        #expect(story.rules(removed: [2]).contains(.abortedRead))
    }

    @Test func `a marker that goes before its data is found`() {
        let story = Self.compactedStory(commits: false, deletes: false)
        #expect(story.rules(removed: [1]).contains(.committedTransactionLost))
    }

    @Test func `aborted records that outlast the cleaning are found`() {
        var story = Self.compactedStory(commits: false, deletes: false)
        story.add(.cleaned(Story.place, offset: 4))
        expectEqual(story.rules(), [.notCompacted])
        expectEqual(story.rules(removed: [2]), [])
    }

    // MARK: The format

    @Test func `the events of transactions are read as they are written`() throws {
        let lines = Self.story().events.map(\.line)
        let read = try HistoryReading.events(of: lines.joined(separator: "\n") + "\n")
        expectEqual(read.map(\.line), lines)
    }

    @Test func `consumed offsets that end before they begin are refused`() {
        let line = """
            {"op":"send_offsets","process":"p","group":"g","topic":"t","partition":0,"from":2,"offset":1}

            """
        #expect(throws: MalformedHistory.self) { try HistoryReading.events(of: line) }
    }
}
