/// Identifies a file and its content: any write or truncation gives the file another version.
public struct FileVersion: Hashable, Sendable {
    private let device: UInt64
    private let inode: UInt64
    private let change: Int64

    /// `change` is the time or the number of the file's last change.
    public init(device: UInt64 = 0, inode: UInt64, change: Int64) {
        self.device = device
        self.inode = inode
        self.change = change
    }
}
