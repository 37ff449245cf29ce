# The image that kvd_adapter.py names. compose/base-image.sh builds its base.
#   docker build -t kvd .
#   splitbrain test --system ./kvd_adapter.py --env docker --nodes 1 --nemesis pause --time-limit 5
FROM splitbrain-base
COPY kvd.py /kvd.py
CMD ["python3", "/kvd.py", "0.0.0.0"]
