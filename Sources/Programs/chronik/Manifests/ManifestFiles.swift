import Configuration
import Glibc
import Platform
import YAML

/// Finds and parses the files that a command line names, each file once.
struct ManifestFiles {
    private static let maxBytes = 32 << 20
    private static let maxEntries = 50_000

    private let fileSystem: FileSystem
    private var reader = YAMLReader()
    private var visited: Set<[UInt]> = []
    private var (bytes, entries) = (0, 0)
    private(set) var documents: [ManifestField] = []

    init(_ paths: [String], on fileSystem: FileSystem) throws {
        self.fileSystem = fileSystem
        for path in paths { try visit(path == "-" ? "/dev/stdin" : path, within: []) }
    }

    /// `folders` has the device and the inode of each folder that led here.
    private mutating func visit(_ path: String, within folders: [[UInt]]) throws {
        var status = stat()
        guard stat(path, &status) == 0 else {
            let cause = String(cString: strerror(errno))
            throw CommandError("\(path): \(cause)", remedy: "give -f a readable file or folder")
        }
        let identity = [UInt(status.st_dev), UInt(status.st_ino)]
        guard !folders.contains(identity) else {
            throw CommandError("\(path): a link leads back to its folder", remedy: "remove it")
        }
        let type = status.st_mode & S_IFMT
        let isManifest = [".yaml", ".yml", ".json"].contains(where: path.lowercased().hasSuffix)
        // Only a pipe that the command line names is read; any other would block for good.
        guard folders.isEmpty || type == S_IFDIR || type == S_IFREG && isManifest,
            visited.insert(identity).inserted
        else { return }
        guard type == S_IFDIR else { return try read(path) }
        let names = try fileSystem.list(path).filter { !$0.hasPrefix(".") }
        entries += names.count
        guard entries <= Self.maxEntries else {
            throw CommandError(
                "\(path): there are more than \(Self.maxEntries) files and folders",
                remedy: "give -f a folder that holds only the cluster's files"
            )
        }
        for name in names {
            try visit(path + (path.hasSuffix("/") ? "" : "/") + name, within: folders + [identity])
        }
    }

    private mutating func read(_ path: String) throws {
        let text = try TextFile.read(path, limit: Self.maxBytes)
        bytes += text.utf8.count
        guard bytes <= Self.maxBytes else {
            throw CommandError(
                "\(path): the files are larger than \(ByteSize.text(Self.maxBytes)) together",
                remedy: "give fewer files at a time"
            )
        }
        do {
            documents += try reader.documents(in: text).map { ManifestField($0, in: path) }
        } catch {
            throw CommandError("\(path):\(error.line): \(error.reason)", remedy: error.remedy)
        }
    }
}
