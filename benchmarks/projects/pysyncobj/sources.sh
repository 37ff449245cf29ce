# Unpacks PySyncObj (github.com/bakwc/PySyncObj, MIT licence) from its source distribution on PyPI.
python -m pip download --quiet --disable-pip-version-check --no-deps --no-binary pysyncobj pysyncobj==0.3.14
tar --extract --no-same-owner --strip-components 1 --file pysyncobj-0.3.14.tar.gz
rm pysyncobj-0.3.14.tar.gz
