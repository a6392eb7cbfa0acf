/// The last line of a failed run's report.
///
/// The optimizer changes where tasks hop between loops, so a seed is the same run only in one build.
enum RepeatCommand {
    /// `command`, with a shell comment that names the build of this program.
    static func line(_ command: String) -> String { "\(command)  # in the \(build)\n" }

    /// The quick build does not optimize this module.
    private static let isUnoptimized = _isDebugAssertConfiguration()

    private static var build: String {
        #if CHRONIK_PLANT
        "planted build: make test-planted, .build/planted/release"
        #elseif DEBUG
        "debug build: swift build, .build/debug"
        #else
        isUnoptimized
            ? "quick build: make programs, .build/bin"
            : "release build: make build-sim, .build/release"
        #endif
    }
}
