//! Installs the programs that tests need from npm and PyPI. `test.sh` runs this while the tests are compiled.

fn main() {
    synod_tools::npm();
    synod_tools::python();
    synod_tools::openid();
    synod_tools::quorum();
    synod_tools::sawtooth();
    synod_tools::clients();
    synod_tools::corda();
}
