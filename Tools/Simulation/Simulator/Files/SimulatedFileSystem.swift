import Bytes
import Glibc
import Platform

/// A disk in memory, which keeps through a power cut what was synced and any part of the rest.
///
/// | call | survives a power cut once |
/// |---|---|
/// | write, truncate, allocate | the file was synced |
/// | a name made, renamed or removed | its directory was synced |
///
/// What no sync covered survives in any part: sectors by themselves, names by themselves.
package final class SimulatedFileSystem: FileSystem, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    package enum Operation: String, Sendable {
        case open, read, write, sync, truncate, allocate
        case createDirectory = "make directory"
        case remove, rename, link
        case syncDirectory = "sync directory"
    }

    /// The ways in which the disk may falsely report a sync; for testing the checks.
    package struct Lies: Sendable {
        package var aboutSync = false
        package var aboutDirectorySync = false

        package init() {}
    }

    package let sectorBytes: Int
    package var lies = Lies()
    /// The maximum total size of all files.
    package var capacity = Int.max
    /// Set while another program takes each byte that is free, or becomes free.
    package var isKeptFull = false
    /// The reported size, and the part of it that other programs leave; `nil` for an own, large disk.
    package var volume: (total: Int, usable: Int)?
    /// The limits of a slow disk; `nil` for a disk that no load saturates.
    package var limits: DiskLimits? {
        get { queue.limits }
        set { queue.limits = newValue }
    }
    let queue = DiskQueue()
    /// The power fails in the middle of this change, counted from now as 1.
    package var changesUntilPowerCut = Int.max
    /// The process is killed right after this change, counted from now as 1; the machine goes on.
    package var changesUntilKill = Int.max
    /// Called before each operation; returns the reason for it to fail, if any.
    package var failure: ((Operation, _ path: String) -> FileError.Reason?)?
    /// Shortens the result of a read of `count` bytes.
    package var shortRead: ((_ path: String, _ offset: Int, _ count: Int) -> Int)?
    package private(set) var isOn = true
    /// The machine's boot id, which changes with each power cut.
    package private(set) var boots = 0
    fileprivate var inodes = 0
    package private(set) var syncs = 0
    package private(set) var directorySyncs = 0
    package fileprivate(set) var writtenBytes = 0
    /// Whether the disk can be synced as a whole; each such sync counts among ``syncs``.
    package var hasVolumeSync = true
    /// The bytes that other programs have written and not synced; a sync of the volume writes them.
    package var foreignDirtyBytes = 0
    fileprivate private(set) var failedVolumeSyncs = 0
    /// Whether the bytes that were read stay in the page cache.
    package var cachesReads = true
    /// Direct reads and writes refused because they were not aligned.
    package private(set) var misaligned = 0
    /// Ends the process that runs.
    var onEnd: (() -> Void)?
    /// False from the end of one process to the start of the next.
    private var hasProcess = true
    private let simulation: Simulation
    private var generator: SeededGenerator
    fileprivate private(set) var tree = DirectoryTree()
    private var locks: Set<String> = []
    /// Counts processes: the handles and locks of earlier ones are void.
    fileprivate private(set) var processes = 0

    package init(_ simulation: Simulation, sectorBytes: Int = 512) {
        precondition(sectorBytes == 512 || sectorBytes == 4096, "sectors of \(sectorBytes) bytes")
        self.simulation = simulation
        self.sectorBytes = sectorBytes
        generator = simulation.makeGenerator()
    }

    // MARK: Power

    /// The machine stops now; nothing works until ``powerOn()``.
    package func cutPower() {
        guard isOn else { return }
        isOn = false
        boots += 1
        simulation.note(0xdead)
        onEnd?()
    }

    /// The machine comes back with what was durable and some of what was not.
    package func powerOn() {
        cutPower()
        let keepsNothing = generator.chance(1, in: 3)
        // Files are settled under their current names; a file is lost if its name did not survive.
        for (_, image) in tree.files {
            image.losePower(&generator, sector: sectorBytes, keepsNothing: keepsNothing)
        }
        tree.losePower(&generator, keepsNothing: keepsNothing)
        // The cut may have restored names of files that had been unlinked.
        for (_, image) in tree.files {
            image.losePower(&generator, sector: sectorBytes, keepsNothing: keepsNothing)
        }
        changesUntilPowerCut = .max
        isOn = true
    }

    /// Releases the ended process's locks and handles; its writes stay in the cache.
    func processEnded() {
        for file in tree.files where file.image.handles[processes, default: 0] > 0 {
            leftOpen.append(.init(image: file.image))
        }

        processes += 1
        hasProcess = false
        changesUntilKill = .max
        locks = []
    }

    func processStarted(_ onEnd: @escaping () -> Void) {
        hasProcess = true
        self.onEnd = onEnd
    }

    // MARK: Inspection and damage

    package var paths: [String] { tree.files.map(\.path) }

    package var usedBytes: Int { tree.files.reduce(0) { $0 + $1.image.count } }

    /// The heap that the files take once they are synced, with those that killed processes hold.
    package var memoryBytes: Int {
        let images = tree.files.map(\.image) + leftOpen.compactMap(\.image)
        return Dictionary(images.map { (ObjectIdentifier($0), $0.memoryBytes) }) { $1 }.values
            .reduce(0, +)
    }

    /// The files that were open when a process ended; a killed one never releases its handles.
    private var leftOpen: [FileImage.Reference] = []

    package func contents(_ path: String) -> [UInt8] { tree.file(path)?.bytes ?? [] }

    /// Replaces the disk with an empty one; no process may be using it.
    package func replace() {
        precondition(!hasProcess, "a disk is replaced under a process")
        tree = DirectoryTree()
        capacity = .max
        isOn = true
    }

    /// Whether a power cut now would leave a file with these bytes, whatever else it loses.
    package func durablyHolds(_ needle: [UInt8], inFilesEndingWith endings: [String]) -> Bool {
        // The bytes were usually written recently, so those are searched first.
        [true, false].contains { isRecent in
            tree.hasDurableFile { name, image in
                endings.contains(where: name.hasSuffix)
                    && image.durablyHolds(needle, isRecent: isRecent)
            }
        }
    }

    /// Corrupts a file on the disk, outside of any write.
    package func damage(_ path: String, _ body: (inout [UInt8]) -> Void) {
        tree.file(path)?.damage(body)
    }

    /// Durably removes a file, outside of any call; a process that has it open can still use it.
    package func lose(_ path: String) {
        tree.unlink(path)
        tree.sync(Self.parent(of: path))
    }

    /// A copy of the files as a reader sees them now, for later inspection.
    package func copy(of prefix: String = "/") -> SimulatedFileSystem {
        disk(with: tree.files.filter { $0.path.hasPrefix(prefix) })
    }

    /// A copy in which the files below `directory` are those of another disk.
    package func copy(
        mounting directory: String,
        of other: SimulatedFileSystem
    ) -> SimulatedFileSystem {
        disk(
            with: tree.files.filter { !$0.path.hasPrefix(directory + "/") }
                + other.tree.files.filter { $0.path.hasPrefix(directory + "/") }
        )
    }

    private func disk(with files: [(path: String, image: FileImage)]) -> SimulatedFileSystem {
        let copy = SimulatedFileSystem(simulation, sectorBytes: sectorBytes)
        for (path, image) in files {
            var directory = ""
            for name in path.split(separator: "/").dropLast() {
                directory += "/" + name
                if copy.tree.entry(directory) == nil { copy.tree.link(directory, .directory) }
            }
            let twin = FileImage()
            twin.damage { $0 = image.bytes }
            copy.tree.link(path, .file(twin))
        }
        copy.tree.syncAll()
        return copy
    }

    /// Each disk gets the other's files, as when another volume is mounted between two processes.
    package func exchangeContents(with other: SimulatedFileSystem) { swap(&tree, &other.tree) }

    /// Writes a file back, as the kernel may at any time.
    package func makeDurable(_ path: String) { tree.file(path)?.sync() }

    // MARK: Each operation

    /// Charges time, and throws when the power is off or fails, or a fault was planted.
    ///
    /// - Returns: Whether the power fails in the middle of the operation.
    fileprivate func begin(
        _ operation: Operation,
        _ path: String,
        bytes: Int = 0,
        process: Int? = nil
    ) throws(FileError) -> Bool {
        try checkIncarnation(operation, path, process)
        charge(operation, bytes)
        if let reason = failure?(operation, path) { throw error(reason, operation, path) }
        // The `failure` callback may have ended the process instead.
        try checkIncarnation(operation, path, process)
        guard operation != .read else { return false }
        if changesUntilPowerCut != .max { changesUntilPowerCut -= 1 }
        if changesUntilKill != .max { changesUntilKill -= 1 }
        return changesUntilPowerCut <= 0
    }

    private func checkIncarnation(
        _ operation: Operation,
        _ path: String,
        _ process: Int?
    ) throws(FileError) {
        guard isOn, hasProcess, process ?? processes == processes else {
            throw error(.powerCut, operation, path)
        }
    }

    /// The power fails now if it was to fail in this operation.
    fileprivate func end(_ isCut: Bool, _ operation: Operation, _ path: String) throws(FileError) {
        if changesUntilKill <= 0 {
            // The operation has taken effect, but the process does not see its result.
            onEnd?()
            return
        }
        guard isCut else { return }
        cutPower()
        throw error(.powerCut, operation, path)
    }

    fileprivate func error(
        _ reason: FileError.Reason,
        _ operation: Operation,
        _ path: String
    ) -> FileError {
        FileError(reason, operation: operation.rawValue, path: path)
    }

    private func charge(_ operation: Operation, _ bytes: Int) {
        let base: Int64 =
            switch operation {
            case .sync, .syncDirectory:
                generator.chance(1, in: 50)
                    ? .milliseconds(Int64(5 + generator.below(60)))
                    : .microseconds(Int64(50 + generator.below(900)))
            default: .microseconds(Int64(1 + generator.below(20)))
            }
        simulation.spend(base + Int64(bytes))
    }

    fileprivate func checkFreeSpace(
        _ extra: Int,
        _ operation: Operation,
        _ path: String
    ) throws(FileError) {
        guard extra > 0, isKeptFull || capacity != .max else { return }
        guard !isKeptFull, usedBytes + extra <= capacity else {
            throw error(.noSpace, operation, path)
        }
    }

    fileprivate func checkAlignment(
        _ buffer: UnsafeRawBufferPointer,
        _ offset: Int,
        _ operation: Operation,
        _ path: String
    ) throws(FileError) {
        let alignment = Self.directAlignment
        let address = UInt(bitPattern: buffer.baseAddress)
        guard offset % alignment == 0, buffer.count % alignment == 0,
            address % UInt(alignment) == 0
        else {
            misaligned += 1
            throw error(.other(errno: EINVAL), operation, path)
        }
    }

    fileprivate func sync(_ image: FileImage, _ path: String) throws(FileError) {
        syncs += 1
        queue.sync([image], at: simulation.clock.now)
        let isCut: Bool
        do {
            isCut = try begin(.sync, path)
        } catch {
            if error.reason != .powerCut { image.failSync(&generator, sector: sectorBytes) }
            throw error
        }
        try end(isCut, .sync, path)
        if !lies.aboutSync { image.sync() }
    }

    fileprivate func note(_ operation: UInt64, _ offset: Int, _ buffer: UnsafeRawBufferPointer) {
        simulation.note(operation, offset, Int(CRC32C.checksum(buffer)))
    }

    // MARK: Names

    package override func open(
        _ path: String,
        _ mode: Mode,
        direct: Bool
    ) throws(FileError) -> File {
        guard isOn else { throw error(.powerCut, .open, path) }
        let image: FileImage
        switch (tree.entry(path), mode) {
        case (.directory, _): throw error(.other(errno: EISDIR), .open, path)
        case (.file(let found), .replace):
            let isCut = try begin(.open, path)
            if found.count > 0 { found.resize(to: 0) }
            try end(isCut, .open, path)
            image = found
        case (.file(let found), _):
            if let reason = failure?(.open, path) { throw error(reason, .open, path) }
            image = found
        case (nil, .create), (nil, .replace):
            guard tree.names(in: DirectoryTree.split(path).directory) != nil else {
                throw error(.notFound, .open, path)
            }
            let isCut = try begin(.open, path)
            image = FileImage()
            tree.link(path, .file(image))
            try end(isCut, .open, path)
        case (nil, _): throw error(.notFound, .open, path)
        }
        return SimulatedFile(path, image, on: self, isDirect: direct)
    }

    package override func list(_ directory: String) throws(FileError) -> [String] {
        guard isOn else { throw error(.powerCut, .read, directory) }
        guard let names = tree.names(in: directory) else {
            throw error(.notFound, .read, directory)
        }
        return names
    }

    package override func exists(_ path: String) -> Bool { isOn && tree.entry(path) != nil }

    package override func size(of path: String) throws(FileError) -> Int? {
        guard isOn else { throw error(.powerCut, .read, path) }
        return tree.file(path)?.count
    }

    package override func createDirectory(_ path: String) throws(FileError) {
        if path.isEmpty || path == "/" || exists(path) { return }
        let parent = Self.parent(of: path)
        try createDirectory(parent)
        try linkDirectory(path)
        try syncDirectory(parent)
    }

    fileprivate func linkDirectory(_ path: String) throws(FileError) {
        let isCut = try begin(.createDirectory, path)
        tree.link(path, .directory)
        try end(isCut, .createDirectory, path)
    }

    package override func remove(_ path: String) throws(FileError) {
        guard isOn else { throw error(.powerCut, .remove, path) }
        guard let entry = tree.entry(path) else { throw error(.notFound, .remove, path) }
        if case .directory = entry, tree.names(in: path)?.isEmpty == false {
            throw error(.other(errno: ENOTEMPTY), .remove, path)
        }
        let isCut = try begin(.remove, path)
        tree.unlink(path)
        try end(isCut, .remove, path)
    }

    package override func rename(_ from: String, to: String) throws(FileError) {
        guard tree.entry(from) != nil else { throw error(.notFound, .rename, from) }
        let isCut = try begin(.rename, from)
        tree.rename(from, to: to)
        try end(isCut, .rename, from)
    }

    package override func link(_ from: String, to: String) throws(FileError) {
        guard let entry = tree.entry(from) else { throw error(.notFound, .link, from) }
        guard tree.entry(to) == nil else { throw error(.other(errno: EEXIST), .link, to) }
        let isCut = try begin(.link, from)
        tree.link(to, entry)
        try end(isCut, .link, from)
    }

    package override func syncDirectory(_ path: String) throws(FileError) {
        directorySyncs += 1
        queue.commitJournal(at: simulation.clock.now)
        let isCut = try begin(.syncDirectory, path)
        try end(isCut, .syncDirectory, path)
        if !lies.aboutDirectorySync { tree.sync(path) }
    }

    package override func openVolume(of directory: String) -> (any Volume)? {
        hasVolumeSync ? SimulatedVolume(system: self, path: directory) : nil
    }

    package override func dirtyBytes() -> Int? { foreignDirtyBytes }

    package override func exchange(_ one: String, _ other: String) throws(FileError) {
        guard exists(one), exists(other) else { throw error(.notFound, .rename, one) }
        let isCut = try begin(.rename, one)
        tree.exchange(one, other)
        try end(isCut, .rename, one)
    }

    /// A failure spares the files outside `path`, whose owners would get errors of their own.
    fileprivate func syncVolume(_ path: String) throws(FileError) {
        syncs += 1
        if limits != nil { queue.sync(tree.files.map(\.image), at: simulation.clock.now) }
        foreignDirtyBytes = 0
        let isCut: Bool
        do {
            isCut = try begin(.sync, path)
        } catch {
            for file in tree.files where error.reason != .powerCut && file.path.hasPrefix(path) {
                if file.image.unsyncedBytes > 0 { file.image.failedWriteBacks += 1 }
                file.image.failSync(&generator, sector: sectorBytes)
            }
            failedVolumeSyncs += 1
            throw error
        }
        try end(isCut, .sync, path)
        if !lies.aboutSync { for file in tree.files { file.image.sync() } }
        if !lies.aboutDirectorySync { tree.syncAll() }
    }

    package override func availableBytes(_ path: String) throws(FileError) -> Int {
        guard isOn else { throw error(.powerCut, .read, path) }
        if isKeptFull { return 0 }
        let usable = min(capacity, volume?.usable ?? .max)
        return usable == .max ? 1 << 40 : max(0, usable - usedBytes)
    }

    package override func totalBytes(_ path: String) throws(FileError) -> Int {
        guard isOn else { throw error(.powerCut, .read, path) }
        return volume?.total ?? (capacity == .max ? 1 << 40 : capacity)
    }

    package override func lock(_ path: String) throws(FileError) -> AnyObject {
        guard isOn else { throw error(.powerCut, .open, path) }
        guard locks.insert(path).inserted else { throw error(.locked, .open, path) }
        let process = processes
        return HeldPath { [weak self] in
            guard let self, processes == process else { return }
            locks.remove(path)
        }
    }
}

/// Like a descriptor on Linux, it reports every failure since it was opened, also another sync's.
private struct SimulatedVolume: Volume {
    private let system: SimulatedFileSystem
    private let path: String
    private let earlierFailures: Int

    init(system: SimulatedFileSystem, path: String) {
        (self.system, self.path, earlierFailures) = (system, path, system.failedVolumeSyncs)
    }

    func contains(_ directory: String) -> Bool { true }

    func createDirectory(_ path: String) throws(FileError) {
        if !system.exists(path) { try system.linkDirectory(path) }
    }

    func exchange(_ one: String, _ other: String) throws(FileError) -> Bool {
        guard system.exists(one), system.exists(other) else { return false }
        try system.exchange(one, other)
        return true
    }

    func sync() throws(FileError) {
        try system.syncVolume(path)
        if system.failedVolumeSyncs > earlierFailures {
            throw system.error(.inputOutput, .sync, path)
        }
    }
}

/// Releases a lock when its last holder is gone.
private final class HeldPath {
    private let release: () -> Void
    init(_ release: @escaping () -> Void) { self.release = release }
    deinit { release() }
}

/// An open file of a ``SimulatedFileSystem``, void once its process has ended.
private final class SimulatedFile: File, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let image: FileImage
    private let system: SimulatedFileSystem
    private let process: Int
    private let isDirect: Bool
    private var reportedWriteBacks: Int

    init(_ path: String, _ image: FileImage, on system: SimulatedFileSystem, isDirect: Bool) {
        self.image = image
        self.system = system
        self.isDirect = isDirect
        process = system.processes
        reportedWriteBacks = image.failedWriteBacks
        image.handles[system.processes, default: 0] += 1
        super.init(path: path)
    }

    deinit { image.handles[process, default: 0] -= 1 }

    override func linkCount() -> Int? { system.tree.linkCount(of: image) }

    private var inode: Int {
        system.inodes += 1
        let inode = image.inode ?? system.inodes
        image.inode = inode
        return inode
    }

    override func cacheIdentity() -> String? { "\(system.boots) \(inode)" }

    override func version() -> FileVersion? {
        FileVersion(inode: UInt64(inode), change: Int64(image.changeCount))
    }

    override func isCached(_ range: Range<Int>) -> Bool { system.cachesReads }

    override func isOnlyHandle() -> Bool { image.handles[process] == 1 }

    override func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        _ = try system.begin(.read, path, bytes: buffer.count, process: process)
        if isDirect {
            try system.checkAlignment(UnsafeRawBufferPointer(buffer), offset, .read, path)
        }
        var count = max(0, min(buffer.count, image.count - offset))
        if let shorten = system.shortRead { count = min(count, shorten(path, offset, count)) }
        guard count > 0 else { return 0 }
        image.bytes.withUnsafeBytes {
            buffer.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + count]))
        }
        return count
    }

    override func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError) {
        let isCut = try system.begin(.write, path, bytes: bytes.count, process: process)
        if isDirect { try system.checkAlignment(bytes, offset, .write, path) }
        try system.checkFreeSpace(offset + bytes.count - image.count, .write, path)
        system.note(1, offset, bytes)
        image.write(bytes, at: offset)
        system.writtenBytes += bytes.count
        try system.end(isCut, .write, path)
    }

    override func sync() throws(FileError) {
        guard process == system.processes else {
            throw system.error(.powerCut, .sync, path)
        }
        try system.sync(image, path)
        guard reportedWriteBacks < image.failedWriteBacks else { return }
        reportedWriteBacks = image.failedWriteBacks
        throw system.error(.inputOutput, .sync, path)
    }

    override func size() throws(FileError) -> Int {
        guard system.isOn, process == system.processes else {
            throw system.error(.powerCut, .read, path)
        }
        return image.count
    }

    override func truncate(to size: Int) throws(FileError) {
        let isCut = try system.begin(.truncate, path, process: process)
        try system.checkFreeSpace(size - image.count, .truncate, path)
        image.resize(to: size)
        try system.end(isCut, .truncate, path)
    }

    override func allocate(_ length: Int, at offset: Int) throws(FileError) {
        let isCut = try system.begin(.allocate, path, process: process)
        try system.checkFreeSpace(offset + length - image.count, .allocate, path)
        if offset + length > image.count { image.resize(to: offset + length) }
        try system.end(isCut, .allocate, path)
    }
}
